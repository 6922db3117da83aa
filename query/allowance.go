package query

import (
	"context"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/model"
)

// Allowance limits the number of samples that each query of one caller may read from storage,
// across all nodes. Results served from the cache do not count. The zero value sets no limit.
type Allowance struct {
	Samples int64
	Setting string // name of the setting that raises Samples, for error messages
	Meter   Meter  // optional
	Workers int    // goroutines that evaluate a query on the receiving node; 0: one per CPU

	spent int64 // by the query's fragments
}

// Meter records how much of an Allowance queries use. It must be comparable and safe for concurrent
// use.
type Meter interface {
	// Queried reports how many samples a query has read. If the number exceeds the allowance, the
	// query has failed.
	Queried(samples int64)
}

type allowanceKey struct{}

// Context returns a context whose queries are limited by the allowance.
func (a Allowance) Context(ctx context.Context) context.Context {
	if a == (Allowance{}) {
		return ctx
	}
	return context.WithValue(ctx, allowanceKey{}, a)
}

func allowanceOf(ctx context.Context) Allowance {
	a, _ := ctx.Value(allowanceKey{}).(Allowance)
	return a
}

// check fails if so many samples are more than a query may read.
func (a Allowance) check(samples int64) error {
	if a.Samples > 0 && samples > a.Samples {
		return &model.LimitError{What: "samples read", Limit: a.Samples, Flag: a.Setting, Remedy: "narrow the selection, shorten the time range"}
	}
	return nil
}

func (a Allowance) tell(samples int64) {
	if a.Meter != nil {
		a.Meter.Queried(samples)
	}
}

// Metered returns a reader that enforces the Allowance in the context of each call. It is for callers
// that read without an Engine. Each call counts as one query, so an evaluation that restarts is not
// charged twice.
func Metered(r model.Reader) model.Reader {
	return model.Wrap(r, model.Middleware{Select: selectMetered, PreservesData: true})
}

func selectMetered(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
	streams, err := next(ctx, reqs)
	a := allowanceOf(ctx)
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
	c.read.Store(a.spent)
	c.open.Store(int64(selections))
	return c
}

// meter wraps series so that their samples are counted the first time that they are read.
func (c *sampleCounter) meter(series []model.Series, counted []bool) []model.Series {
	metered, list := make([]meteredSeries, len(series)), make([]model.Series, len(series))
	for i, s := range series {
		metered[i] = meteredSeries{Series: s, counter: c, counted: &counted[i]}
		list[i] = &metered[i]
	}
	return list
}

// closer returns a function that closes a selection. Closing the last one reports the count.
func (c *sampleCounter) closer(end func()) func() {
	return func() {
		end()
		if c.open.Add(-1) == 0 {
			c.tell(c.read.Load())
		}
	}
}

// meteredSeries counts its samples when it is first read.
type meteredSeries struct {
	model.Series
	counter *sampleCounter
	counted *bool
}

// Key implements model.KeyedSeries.
func (s *meteredSeries) Key() []byte { return keyOf(s.Series) }

// Fingerprint implements model.FingerprintedSeries.
func (s *meteredSeries) Fingerprint() uint64 { return model.FingerprintOf(s.Series) }

// Read implements model.Series.
func (s *meteredSeries) Read(dst *model.Columns) error {
	had := len(dst.T) + len(dst.Hist)
	if err := s.Series.Read(dst); err != nil {
		return err
	}
	return s.count(len(dst.T) + len(dst.Hist) - had)
}

// ReadWindows implements model.WindowedSeries. Samples for which others stand count too, so that
// whether a query is allowed does not depend on how its samples are stored.
func (s *meteredSeries) ReadWindows(dst *model.Columns, w *model.Windows) error {
	windowed, ok := s.Series.(model.WindowedSeries)
	if !ok {
		return s.Read(dst)
	}
	if w.Need == model.NeedLast {
		counted := *w
		counted.Counted = true
		w = &counted
	}
	if err := windowed.ReadWindows(dst, w); err != nil {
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
	return s.counter.check(s.counter.read.Add(int64(samples)))
}

// lastRead is the Meter of a fragment: of an evaluation that begins anew the last counts.
type lastRead struct{ atomic.Int64 }

// Queried implements Meter.
func (l *lastRead) Queried(samples int64) { l.Store(samples) }
