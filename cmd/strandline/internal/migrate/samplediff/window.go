package samplediff

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// The approximate memory of a sample and of a series without its key, in bytes.
const (
	sampleBytes = 40
	seriesBytes = 200
)

// errTooLarge means that a window exceeds the memory limit.
var errTooLarge = errors.New("the part has too many samples")

// series is the data of one series in a window.
type series struct {
	keys        []string // as stored; several if they differ only in ignored labels
	samples     []sample // in time order, without exact duplicates
	exemplars   []model.Exemplar
	summaries   []model.Summary   // until they are expanded
	downsampled []model.TimeRange // from the first to the last sample of each summary
	bytes       int
}

// window is the data of one server in a Part.
type window struct {
	series map[string]*series // by the key without the ignored labels
	bytes  int
}

// get returns an empty series if the window has none with that identity.
func (w *window) get(identity string) *series {
	if s := w.series[identity]; s != nil {
		return s
	}
	return &series{}
}

func (w *window) hasLabel(name string) bool {
	for key := range w.series {
		if model.KeyHas(model.KeyBytes(key), name) {
			return true
		}
	}
	return false
}

// load reads a part. Above maxBytes, it returns the incomplete window and errTooLarge. If wanted is not nil, it selects
// the series by their identities.
func (s *Server) load(ctx context.Context, p Part, maxBytes int, wanted map[string]bool) (*window, error) {
	w := &window{series: map[string]*series{}}
	var identity []byte
	err := s.Source.Read(ctx, p, func(b *model.Batch) error {
		for i := range b.Series {
			identity = s.appendIdentity(identity[:0], b.Series[i].Key)
			if len(s.optionalLabels) > 0 {
				identity = append(identity[:0], closestWanted(string(identity), s.optionalLabels, wanted)...)
			}
			if wanted == nil || wanted[string(identity)] {
				w.add(identity, b, &b.Series[i])
			}
		}
		if w.bytes > maxBytes {
			return errTooLarge
		}
		return nil
	})
	if err != nil {
		return w, err
	}
	for identity, x := range w.series {
		if err := x.finish(p.TimeRange); err != nil {
			return nil, fmt.Errorf("%s: %w", model.LabelsOf(identity), err)
		}
	}
	return w, nil
}

func (w *window) add(identity []byte, b *model.Batch, x *model.BatchSeries) {
	s := w.series[string(identity)]
	if s == nil {
		s = &series{}
		w.series[string(identity)] = s
	}
	before := w.bytes
	if !slices.ContainsFunc(s.keys, func(key string) bool { return key == string(x.Key) }) {
		s.keys = append(s.keys, string(x.Key))
		w.bytes += seriesBytes + 2*len(x.Key)
	}
	count := x.To - x.From + x.HTo - x.HFrom
	s.samples = slices.Grow(s.samples, count)
	w.bytes += count * sampleBytes
	for i := x.From; i < x.To; i++ {
		s.samples = append(s.samples, sample{t: b.T[i], st: startAt(b.ST, i), v: b.V[i]})
	}
	for _, h := range b.Hist[x.HFrom:x.HTo] {
		s.samples = append(s.samples, histogramSample(h))
		w.bytes += h.Size()
	}
	for _, e := range b.Exemplars[x.EFrom:x.ETo] {
		w.bytes += sampleBytes + len(e.Labels)
		if !e.IsSummary() {
			e.Labels = bytes.Clone(e.Labels)
			s.exemplars = append(s.exemplars, e)
			continue
		}
		summary := e.Summary()
		s.summaries = append(s.summaries, summary)
		for _, dropped := range summary.Dropped {
			w.bytes += (1 + int(dropped)) * sampleBytes
		}
	}
	s.bytes += w.bytes - before
}

// larger returns the window that uses more memory.
func larger(a, b *window) *window {
	if b.bytes > a.bytes {
		return b
	}
	return a
}

// startAt returns an element of a column of start timestamps, which may be empty.
func startAt(column []int64, i int) int64 {
	if i < len(column) {
		return column[i]
	}
	return 0
}

// finish replaces the summaries with samples, sorts the data, and removes duplicates and the samples outside a range.
func (s *series) finish(r model.TimeRange) error {
	s.samples = sortSamples(s.samples)
	if len(s.summaries) > 0 {
		if err := s.expandSummaries(); err != nil {
			return err
		}
	}
	s.samples = within(s.samples, r)
	slices.SortStableFunc(s.exemplars, func(a, b model.Exemplar) int { return cmp.Compare(a.T, b.T) })
	s.exemplars = slices.CompactFunc(s.exemplars, func(a, b model.Exemplar) bool { return a.T == b.T && bytes.Equal(a.Labels, b.Labels) })
	return nil
}

func sortSamples(samples []sample) []sample {
	ascending := true
	for i := 1; ascending && i < len(samples); i++ {
		ascending = samples[i-1].t < samples[i].t
	}
	if ascending {
		return samples
	}
	slices.SortStableFunc(samples, func(a, b sample) int { return cmp.Compare(a.t, b.t) })
	return slices.CompactFunc(samples, func(a, b sample) bool { return a.t == b.t && tolerance{}.equal(a, b) })
}

// expandSummaries adds the kept and the estimated samples of the summaries. s.samples must be sorted.
func (s *series) expandSummaries() error {
	raw := s.samples
	for i := range s.summaries {
		summary := &s.summaries[i]
		if len(summary.T) == 0 {
			return fmt.Errorf("%w: invalid downsampled data", model.ErrBadSample)
		}
		start := model.DownsampleStart(summary.T[0])
		var late model.Columns
		for _, x := range within(raw, model.TimeRange{MinT: start, MaxT: start + model.DownsampleInterval - 1}) {
			if x.histogram == nil {
				late.T = append(late.T, x.t)
				late.V = append(late.V, x.v)
			}
		}
		expanded, err := shard.ExpandSummary(summary, &late)
		if err != nil {
			return err
		}
		for k, t := range expanded.T {
			estimate := len(model.EstimatesWithin(expanded.Estimates, t, t)) > 0
			s.samples = append(s.samples, sample{t: t, st: startAt(expanded.ST, k), v: expanded.V[k], estimate: estimate})
		}
		s.downsampled = append(s.downsampled, model.TimeRange{MinT: summary.T[0], MaxT: summary.T[len(summary.T)-1]})
	}
	s.summaries = nil
	s.samples = sortSamples(s.samples) // This also removes the second copy of each late sample.
	return nil
}

// within returns the part of sorted samples that is in a time range.
func within(samples []sample, r model.TimeRange) []sample {
	compare := func(x sample, t int64) int { return cmp.Compare(x.t, t) }
	from, _ := slices.BinarySearchFunc(samples, r.MinT, compare)
	to, _ := slices.BinarySearchFunc(samples, r.MaxT+1, compare)
	return samples[from:to]
}

func contains(ranges []model.TimeRange, t int64) bool {
	return slices.ContainsFunc(ranges, func(r model.TimeRange) bool { return r.MinT <= t && t <= r.MaxT })
}
