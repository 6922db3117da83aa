package embedded

import (
	"maps"
	"slices"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/shard/model"
)

// keyEncoder encodes the series keys of samples into one buffer. The zero value is ready for use.
type keyEncoder struct {
	keys []byte
	// names has the sorted label names of a recent sample, including that of the metric name. Consecutive samples usually have
	// the same ones, and looking them up costs much less than iterating over a map and sorting.
	names []string
}

// encode returns the canonical key of a sample, which is valid until reset.
func (e *keyEncoder) encode(s *Sample) []byte {
	start := len(e.keys)
	for !e.appendKey(s) { // The second attempt succeeds.
		e.keys = e.keys[:start]

		e.names = slices.AppendSeq(append(e.names[:0], commonmodel.MetricNameLabel), maps.Keys(s.Labels))
		slices.Sort(e.names)
		e.names = slices.Compact(e.names)
	}
	return slices.Clip(e.keys[start:])
}

// appendKey appends the labels that are listed in e.names, and reports whether these are all labels of the sample.
func (e *keyEncoder) appendKey(s *Sample) (isComplete bool) {
	// A sample with many labels must not slow down the following ones.
	if len(e.names) == 0 || len(e.names) > len(s.Labels)+1 {
		return false
	}

	found := 0
	for _, name := range e.names {
		value, ok := s.Labels[name]
		if ok {
			found++
		}
		if name == commonmodel.MetricNameLabel {
			value = s.Name
		}
		if value != "" {
			e.keys = model.AppendKeyLabel(e.keys, name, value)
		}
	}
	return found == len(s.Labels)
}

// reset invalidates the keys, and releases the strings of the caller.
func (e *keyEncoder) reset() {
	e.keys = e.keys[:0]
	clear(e.names[:cap(e.names)])
	e.names = e.names[:0]
}
