package exec

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/shard/model"
)

// useHistograms specifies how the selector processes native histograms. f is nil if its kernel does.
// Prometheus decides whether buckets are needed, because that changes the hints and the statistics.
func (s *selector) useHistograms(f *histogramFunction, use usage) {
	if s.histograms = f; !s.sel.of.SkipHistogramBuckets {
		return
	}
	if s.fields = model.HistogramCountAndSum; use.countOnly {
		s.fields = model.HistogramCount
	}
}

// readHistograms is the part of selector.read for a series of native histograms.
func (s *selector) readHistograms(ctx context.Context, r *reading, out *series) error {
	w, f := &r.win, s.histograms
	startsStale := r.hists.Layout[0] == model.StaleLayout
	w.useHistograms(&r.hists, s.stale)
	r.locate(out, s.when, s.width)
	if s.usesStarts {
		w.useHistogramStarts()
	}

	hints := f != nil && f.hints
	// The increase of a single sample keeps its hint.
	if (hints || f != nil && len(w.st) > 0 && w.startsWithSingleSample()) && !startsStale {
		if err := s.resolveFirstHint(ctx, r); err != nil {
			return err
		}
	}
	if s.fields != model.AllHistogramFields {
		if hints && w.dependsOnSeek() {
			return histogramFallback(s.sel.of, uncertainHint)
		}
		makeHintsExplicit(w.hists)
	}
	if f == nil {
		return nil
	}
	return fallbackFor(s.sel.of, f.run(ctx, r, out, meter{ev: s.ev, total: &s.held, memory: &r.results}))
}

// startsWithSingleSample reports whether a window has only the first sample, and includes its start.
func (w *windows) startsWithSingleSample() bool {
	i := slices.IndexFunc(w.hi, func(hi int32) bool { return hi > 0 })
	return i >= 0 && w.lo[i] == 0 && w.hi[i] == 1 && w.startsInside(i)
}

// fallbackFor limits the fallback for a reason to the expressions that use the histograms of expr.
func fallbackFor(expr parser.Expr, err error) error {
	if why, is := errors.AsType[reason](err); is {
		return histogramFallback(expr, string(why))
	}
	return err
}

// useHistograms makes c the samples of w. Its values are their counts, or absent for stale markers.
func (w *windows) useHistograms(c *model.HistogramColumns, keepStale bool) {
	for i, layout := range c.Layout {
		if layout == model.StaleLayout {
			c.Count[i] = absent
		} else if isAbsent(c.Count[i]) {
			c.Count[i] = math.NaN()
		}
	}
	if !keepStale && slices.Contains(c.Layout, model.StaleLayout) {
		c.T = dropStale(c.T, c)
		c.N = dropStale(c.N, c)
		c.Hint = dropStale(c.Hint, c)
		c.Reset = dropStale(c.Reset, c)
		c.Count = dropStale(c.Count, c)
		c.Sum = dropStale(c.Sum, c)
		c.ZeroCount = dropStale(c.ZeroCount, c)
		c.Offset = dropStale(c.Offset, c)
		c.ST = dropStale(c.ST, c)
		c.Layout = dropStale(c.Layout, c)
	}
	w.st = nil
	w.hists = c
	w.t = c.T
	w.v = c.Count
	w.n = c.N
	w.addUp()
}

// dropStale removes the elements for stale markers from a column of c.
func dropStale[T any](column []T, c *model.HistogramColumns) []T {
	out := column[:0]
	for i, v := range column[:min(len(column), len(c.Layout))] {
		if c.Layout[i] != model.StaleLayout {
			out = append(out, v)
		}
	}
	return out
}

// makeHintsExplicit replaces unknown hints as Prometheus' HistogramStatsIterator does, so that resets
// can be detected without buckets.
func makeHintsExplicit(c *model.HistogramColumns) {
	first := slices.IndexFunc(c.Layout, func(layout int32) bool { return layout != model.StaleLayout })
	for i := first + 1; i < len(c.Hint); i++ {
		if c.Hint[i] == histogram.UnknownCounterReset {
			if c.Hint[i] = histogram.NotCounterReset; c.Reset[i] {
				c.Hint[i] = histogram.CounterReset
			}
		}
	}
}

// dependsOnSeek reports whether a window that shares no histogram with the previous one starts with an
// unknown hint. HistogramStatsIterator makes that hint explicit only if it did not seek to the sample.
func (w *windows) dependsOnSeek() bool {
	present := func(v float64) bool { return !isAbsent(v) }
	seen := slices.IndexFunc(w.v, present) + 1 // the first histogram stays unknown
	if seen > 0 && w.hists.Reset[seen-1] {     // unless the storage has omitted earlier ones
		seen--
	}
	for i, hi := range w.hi {
		if k := slices.IndexFunc(w.v[w.lo[i]:hi], present); k >= 0 {
			if k += int(w.lo[i]); k >= seen && w.hists.Hint[k] == histogram.UnknownCounterReset {
				return true
			}
			seen = int(hi)
		}
	}
	return false
}

// weighHistograms makes w.count return what Prometheus' statistics count: the size of the histograms.
func (w *windows) weighHistograms(instant bool) {
	c, total := w.hists, int64(0)
	layout, size := int32(model.StaleLayout), int64(0)
	var h histogram.FloatHistogram
	w.before = append(w.before[:0], 0)
	for i, own := range c.Layout {
		if own != layout && own != model.StaleLayout {
			c.At(i, &h)
			layout, size = own, int64(nativehist.Samples(&h))
		}
		if len(c.N) > 0 && !instant {
			total += size * int64(c.N[i])
		} else {
			total += size
		}
		w.before = append(w.before, total)
	}
}

// PriorWindow is how far before a selection, in milliseconds, a query looks for the sample that
// determines the counter reset hint of the first histogram. Beyond it, the hint is unknown.
const PriorWindow = 5 * 60 * 1000

// priorSelection has the series of a selector in the PriorWindow. It is made on first use.
type priorSelection struct {
	once sync.Once
	sel  *model.Selection
	err  error
}

// resolveFirstHint compares the first histogram of a series with the sample before the selection, if a
// step uses it.
func (s *selector) resolveFirstHint(ctx context.Context, r *reading) error {
	c, w, x := &r.hists, &r.win, &r.scratch
	step := slices.IndexFunc(w.hi, func(hi int32) bool { return hi > 0 })
	if step < 0 || w.lo[step] > 0 || s.stale && w.hi[step] > 1 || c.Hint[0] != histogram.UnknownCounterReset || c.Reset[0] {
		return nil
	}
	if found, err := s.readPrior(ctx, r); !found || err != nil {
		return err
	}
	if c.At(0, &x.cur); s.fields != model.AllHistogramFields {
		x.prev.CopyTo(&x.out)
		x.prev = x.out
		first := r.windows
		first.Count, first.Need = w.from+step+1, model.NeedEnds
		if err := s.readExtra(ctx, r, w.src.src.(model.Series), &first); err != nil {
			return err
		}
		i, found := slices.BinarySearch(r.extra.T, c.T[0])
		if !found {
			return nil
		}
		r.extra.At(i, &x.cur)
	}
	if !x.cur.DetectReset(&x.prev) {
		c.Hint[0] = histogram.NotCounterReset
	}
	return nil
}

// readPrior sets r.scratch.prev to the sample before the selection, if that is a counter histogram.
func (s *selector) readPrior(ctx context.Context, r *reading) (found bool, _ error) {
	p, req := &s.sel.prior, *s.sel.req
	if req.MinT < math.MinInt64+PriorWindow+1 {
		return false, nil
	}
	req.MinT, req.MaxT = req.MinT-PriorWindow, req.MinT-1
	if p.once.Do(func() { p.sel, p.err = model.Select(ctx, s.ev.q.Reader, &req) }); p.err != nil {
		return false, p.err
	}
	i, found := slices.BinarySearchFunc(p.sel.Series, r.win.src.labels(), func(s model.Series, ls labels.Labels) int { return labels.Compare(s.Labels(), ls) })
	if !found {
		return false, nil
	}
	if err := s.readExtra(ctx, r, p.sel.Series[i], &model.Windows{First: req.MaxT, Width: PriorWindow, Count: 1, Need: model.NeedLast}); err != nil {
		return false, err
	}
	last := len(r.extra.T) - 1
	if last < 0 || r.extra.Layout[last] == model.StaleLayout || r.extra.Hint[last] == histogram.GaugeType {
		return false, nil
	}
	r.extra.At(last, &r.scratch.prev)
	return true, nil
}

// readExtra reads whole histograms into r.extra.
func (s *selector) readExtra(ctx context.Context, r *reading, src model.Series, w *model.Windows) error {
	c := model.Columns{Context: ctx, Histograms: &r.extra}
	c.Reset()
	if err := src.ReadWindows(&c, w); err != nil {
		return err
	}
	if !c.ConvertHistograms() {
		return histogramFallback(s.sel.of, mixedSeries)
	}
	return nil
}
