package allowance

import (
	"context"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// Allowance is query.Allowance, with the part of it that a query has already used. The zero value sets no limit.
type Allowance struct {
	Samples int64
	Setting string
	Meter   Meter // optional
	Workers int
	Spent   int64 // samples that the fragments of the query have read
}

// Meter is query.Meter.
type Meter interface{ Queried(samples int64) }

// LastCount is a Meter that keeps the latest count, so that an evaluation which restarts counts only once.
type LastCount struct{ atomic.Int64 }

// Queried implements Meter.
func (l *LastCount) Queried(samples int64) { l.Store(samples) }

// Check returns an error if a number of samples exceeds the allowance.
func (a Allowance) Check(samples int64) error {
	if a.Samples > 0 && samples > a.Samples {
		return &model.LimitError{What: "samples read", Limit: a.Samples, Flag: a.Setting, Remedy: "narrow the selection, shorten the time range"}
	}
	return nil
}

// Report passes the number of samples that a query has read to the meter.
func (a Allowance) Report(samples int64) {
	if a.Meter != nil {
		a.Meter.Queried(samples)
	}
}

// Wrap returns a reader that enforces the allowance for each call separately.
func (a Allowance) Wrap(r model.Reader) model.Reader {
	if a.Samples == 0 {
		return r
	}
	return model.Wrap(r, model.Middleware{Select: a.Select, PreservesData: true})
}

// Select is a model.Middleware that enforces the allowance.
func (a Allowance) Select(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
	streams, err := next(ctx, reqs)
	if err != nil || a.Samples == 0 {
		return streams, err
	}
	c := newSampleCounter(a, len(streams))
	for k, s := range streams {
		counted := make([][]bool, s.Pieces) // a piece may be read more than once
		streams[k] = &model.Stream{Pieces: s.Pieces, Labelled: s.Labelled, Release: c.closer(s.Close),
			Piece: func(ctx context.Context, i int) ([]model.Series, error) {
				list, err := s.Piece(ctx, i)
				if len(counted[i]) != len(list) {
					counted[i] = make([]bool, len(list))
				}
				return c.meter(list, counted[i]), err
			}}
	}
	return streams, nil
}

// sampleCounter counts the samples that one query has read.
type sampleCounter struct {
	Allowance
	read atomic.Int64 // samples
	open atomic.Int64 // selections
}

func newSampleCounter(a Allowance, selections int) *sampleCounter {
	c := &sampleCounter{Allowance: a}
	c.read.Store(a.Spent)
	c.open.Store(int64(selections))
	return c
}

// meter wraps series so that their samples are counted the first time that they are read.
func (c *sampleCounter) meter(series []model.Series, counted []bool) []model.Series {
	metered, list := make([]meteredSeries, len(series)), make([]model.Series, len(series))
	for i, s := range series {
		metered[i] = meteredSeries{stored: s, counter: c, counted: &counted[i]}
		list[i] = &metered[i]
	}
	return list
}

// closer returns a function that closes a selection. Closing the last one reports the count.
func (c *sampleCounter) closer(end func()) func() {
	return func() {
		end()
		if c.open.Add(-1) == 0 {
			c.Report(c.read.Load())
		}
	}
}

// meteredSeries counts its samples when it is first read.
type meteredSeries struct {
	stored  model.Series
	counter *sampleCounter
	counted *bool
}

// Labels implements model.Series.
func (s *meteredSeries) Labels() labels.Labels { return s.stored.Labels() }

// Key implements model.Series.
func (s *meteredSeries) Key() []byte { return s.stored.Key() }

// KeyCursor implements model.Series.
func (s *meteredSeries) KeyCursor() model.KeyCursor { return s.stored.KeyCursor() }

// Fingerprint implements model.Series.
func (s *meteredSeries) Fingerprint() uint64 { return s.stored.Fingerprint() }

// Read implements model.Series.
func (s *meteredSeries) Read(dst *model.Columns) error {
	before := len(dst.T) + len(dst.Hist)
	if err := s.stored.Read(dst); err != nil {
		return err
	}
	return s.count(len(dst.T) + len(dst.Hist) - before)
}

// ReadWindows implements model.Series. Summarized samples count too, so that
// whether a query is allowed does not depend on how its samples are stored.
func (s *meteredSeries) ReadWindows(dst *model.Columns, w *model.Windows) error {
	if w.Need == model.NeedLast {
		counted := *w
		counted.Counted = true
		w = &counted
	}
	if err := s.stored.ReadWindows(dst, w); err != nil {
		return err
	}
	samples := len(dst.T) + len(dst.Hist) + dst.Histograms.Samples() + int(dst.Drained)
	for _, n := range dst.N {
		samples += int(n) - 1
	}
	return s.count(samples)
}

func (s *meteredSeries) count(samples int) error {
	if *s.counted {
		samples = 0
	}
	*s.counted = true
	return s.counter.Check(s.counter.read.Add(int64(samples)))
}
