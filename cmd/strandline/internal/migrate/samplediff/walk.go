package samplediff

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// defaultWindowBytes is the default memory limit for the window of one server.
	defaultWindowBytes = 20 << 20
	// maxConditionBytes limits the values of a condition, so that its selector fits in a URL.
	maxConditionBytes = 2000
	// firstValues is the number of label values in a part while nothing is known about their sizes.
	firstValues = 8
)

// walker divides time ranges into parts that fit in memory: by metric name, then by other labels, and only then by
// time. The labels of a series are therefore usually read once per range.
type walker struct {
	*Options
	sources   []Source // whose series must be visited
	minLength int64    // in milliseconds; a part that can only be divided into shorter ones has no memory limit
	// visit processes a part, and returns the larger of its windows. If that exceeds maxBytes, it does nothing, and
	// returns the incomplete window and errTooLarge.
	visit func(p Part, maxBytes int) (*window, error)

	metrics *sizes
}

// walk visits all ranges, oldest first.
func (w *walker) walk(ctx context.Context) error {
	w.metrics = newSizes(commonmodel.MetricNameLabel, w.WindowBytes)
	for _, r := range w.Ranges {
		if err := w.walkRange(ctx, Part{TimeRange: r}); err != nil {
			return fmt.Errorf("between %s: %w", model.Span(r.MinT, r.MaxT), err)
		}
		w.Progress(r.MaxT-r.MinT+1, 0)
	}
	return nil
}

func (w *walker) walkRange(ctx context.Context, p Part) error {
	names, err := w.values(ctx, p, commonmodel.MetricNameLabel)
	switch {
	case err != nil:
	case len(names) == 0:
		_, err = w.byTime(p)
	default:
		_, err = w.byValues(ctx, p, names, w.metrics)
	}
	return err
}

// values returns the sorted values of a label, or nil if it cannot divide a part.
func (w *walker) values(ctx context.Context, p Part, label string) (all []string, _ error) {
	isBound := label == commonmodel.BucketLabel || label == commonmodel.QuantileLabel
	if isBound || p.restricts(label) || slices.Contains(w.VaryingLabels, label) {
		return nil, nil
	}
	for _, s := range w.sources {
		values, complete, err := s.LabelValues(ctx, p, label)
		if err != nil || !complete || slices.ContainsFunc(values, func(v string) bool { return len(v) > maxConditionBytes }) {
			return nil, err
		}
		all = append(all, values...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// byValues visits a part in groups of the values of a label. Like divide and byTime, it returns their total memory.
func (w *walker) byValues(ctx context.Context, p Part, values []string, s *sizes) (total int, _ error) {
	for maxValues := len(values); len(values) > 0; {
		group := s.nextGroup(values[:maxValues])
		bytes, err := w.visitGroup(ctx, p.where(s.label, group), group, s)
		if errors.Is(err, errTooLarge) {
			maxValues = len(group) / 2
			continue
		}
		if err != nil {
			return 0, err
		}
		total += bytes
		s.typical = max(bytes/len(group), min(s.typical, s.target)/4)
		values = values[len(group):]
		maxValues = len(values)
	}
	return total, nil
}

// visitGroup fails with errTooLarge only for several values.
func (w *walker) visitGroup(ctx context.Context, p Part, group []string, s *sizes) (bytes int, err error) {
	if len(group) > 1 || s.expected(group[0]) <= s.target {
		read, err := w.visit(p, w.WindowBytes)
		if err != nil && !errors.Is(err, errTooLarge) {
			return 0, err
		}
		s.record(read)
		if err == nil || len(group) > 1 {
			return read.bytes, err
		}
	}
	bytes, err = w.divide(ctx, p, s.expected(group[0]))
	s.known[group[0]] = bytes
	return bytes, err
}

// divide visits a large part by the first label that has several values.
func (w *walker) divide(ctx context.Context, p Part, expectedBytes int) (int, error) {
	var names []string
	for _, s := range w.sources {
		more, err := s.LabelNames(ctx, p)
		if err != nil {
			return 0, err
		}
		names = append(names, more...)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		values, err := w.values(ctx, p, name)
		if err != nil {
			return 0, err
		}
		if len(values) > 1 {
			s := newSizes(name, w.WindowBytes)
			s.typical = expectedBytes / len(values)
			s.known[""] = 0 // Usually, all series of a metric have the same label names.
			return w.byValues(ctx, p, append(values, ""), s)
		}
	}
	return w.byTime(p)
}

// byTime visits a part, or its halves if it is too large.
func (w *walker) byTime(p Part) (total int, _ error) {
	half := (p.MaxT - p.MinT + 1) / 2
	limit := w.WindowBytes
	if half < w.minLength {
		limit = math.MaxInt
	}
	read, err := w.visit(p, limit)
	if err == nil {
		return read.bytes, nil
	}
	if !errors.Is(err, errTooLarge) {
		return 0, err
	}
	for _, r := range []model.TimeRange{{MinT: p.MinT, MaxT: p.MinT + half - 1}, {MinT: p.MinT + half, MaxT: p.MaxT}} {
		bytes, err := w.byTime(Part{r, p.conditions})
		if err != nil {
			return 0, err
		}
		total += bytes
	}
	return total, nil
}

// sizes predicts the memory of the series with each value of a label, in bytes.
type sizes struct {
	label   string
	target  int            // for a group of values; it leaves a reserve for wrong predictions
	known   map[string]int // from the latest read
	typical int            // for the other values
}

func newSizes(label string, maxBytes int) *sizes {
	target := maxBytes / 4 * 3
	return &sizes{label: label, target: target, known: map[string]int{}, typical: target / firstValues}
}

func (s *sizes) expected(value string) int {
	if bytes, ok := s.known[value]; ok {
		return bytes
	}
	return s.typical
}

// nextGroup returns the first values that are expected to fit in a part, but at least one.
func (s *sizes) nextGroup(values []string) []string {
	var bytes, text int
	for i, value := range values {
		bytes += s.expected(value)
		text += len(value) + 1
		if i > 0 && (bytes > s.target || text > maxConditionBytes) {
			return values[:i]
		}
	}
	return values
}

// record remembers the sizes in a window. Even an incomplete one shows which values are large.
func (s *sizes) record(w *window) {
	read := map[string]int{}
	for identity, x := range w.series {
		read[string(model.KeyValue(model.KeyBytes(identity), s.label))] += x.bytes
	}
	maps.Copy(s.known, read)
}
