package demo

import (
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

// series is a generated series and its current value.
type series struct {
	key   []byte // see model.AppendKey
	start int64  // the start timestamp of a counter in Unix milliseconds, and otherwise 0
	value float64
	state seriesState

	// These samples and exemplars have not been added to a batch yet.
	times     []int64
	values    []float64
	exemplars []model.Exemplar
}

type seriesState int

const (
	active seriesState = iota
	ending             // The next sample is a stale marker.
	ended
)

// registry lists the generated series, and buffers their samples.
type registry struct{ all []*series }

// add creates a gauge. pairs has the names and values of its labels.
func (r *registry) add(name string, pairs ...string) *series {
	ls := labels.FromStrings(append([]string{"__name__", name}, pairs...)...)
	s := &series{key: model.AppendKey(nil, ls)}
	r.all = append(r.all, s)
	return s
}

// addCounter creates a counter that declares its start.
func (r *registry) addCounter(start time.Time, name string, pairs ...string) *series {
	s := r.add(name, pairs...)
	s.start = start.UnixMilli()
	return s
}

// collect buffers a sample of each series.
func (r *registry) collect(t time.Time) {
	for _, s := range r.all {
		if s.state == ended {
			continue
		}
		if s.state == ending {
			s.value = math.Float64frombits(value.StaleNaN)
			s.state = ended
		}

		s.times = append(s.times, t.UnixMilli())
		s.values = append(s.values, s.value)
	}
}

// flush moves the buffered samples and exemplars to b.
func (r *registry) flush(b *model.Batch) {
	for _, s := range r.all {
		entry := model.BatchSeries{Key: s.key, From: len(b.T), EFrom: len(b.Exemplars)}
		b.T = append(b.T, s.times...)
		b.V = append(b.V, s.values...)
		b.Exemplars = append(b.Exemplars, s.exemplars...)
		for range s.times {
			b.ST = append(b.ST, s.start)
		}

		entry.To = len(b.T)
		entry.ETo = len(b.Exemplars)
		b.Series = append(b.Series, entry)
	}
	r.discard()
}

// discard empties the buffers, and removes the series that are no longer active.
func (r *registry) discard() {
	r.all = slices.DeleteFunc(r.all, func(s *series) bool { return s.state != active })

	for _, s := range r.all {
		s.times = s.times[:0]
		s.values = s.values[:0]
		s.exemplars = nil
	}
}
