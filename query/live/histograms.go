package live

import (
	"cmp"
	"slices"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/parser/posrange"

	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/shard/model"
)

// histogramSample is a native histogram in a window.
type histogramSample struct {
	t, start int64
	h        *histogram.FloatHistogram // its hint is never NotCounterReset, which late samples can invalidate
	reset    bool                      // relative to the previous histogram of the window
}

func (w *window) findHistogram(t int64) (int, bool) {
	return slices.BinarySearchFunc(w.hist, t, func(s histogramSample, t int64) int { return cmp.Compare(s.t, t) })
}

// histogramsBetween returns the histograms in (from, to].
func (w *window) histogramsBetween(from, to int64) []histogramSample {
	if len(w.hist) == 0 {
		return nil
	}
	i, _ := w.findHistogram(from + 1)
	j, _ := w.findHistogram(to + 1)
	return w.hist[i:j]
}

// putHistogram is put for a native histogram. It does not subtract the size of a replaced sample.
func (w *window) putHistogram(t int64, s *model.HistogramSample) int {
	h := s.Float()
	if value.IsStaleNaN(h.Sum) {
		return w.put(t, 0, h.Sum)
	}
	if h == s.FH { // the feed shares it
		h = h.Copy()
	}
	if h.CounterResetHint == histogram.NotCounterReset {
		h.CounterResetHint = histogram.UnknownCounterReset
	}
	if i, found := slices.BinarySearch(w.ts, t); found {
		w.deleteFloats(i, i+1)
	}
	i, found := w.findHistogram(t)
	if found {
		w.deleteHistograms(i, i+1)
	}
	w.hist = slices.Insert(w.hist, i, histogramSample{t: t, start: s.ST, h: h})
	w.histSize += nativehist.Samples(h)
	w.detectReset(i)
	w.detectReset(i + 1)
	return nativehist.Samples(h)
}

func (w *window) deleteHistograms(from, to int) {
	for _, s := range w.hist[from:to] {
		w.histSize -= nativehist.Samples(s.h)
	}
	if w.hist = slices.Delete(w.hist, from, to); len(w.hist) == 0 {
		w.hist = nil
	}
	w.detectReset(from)
}

func (w *window) detectReset(i int) {
	if i < len(w.hist) {
		w.hist[i].reset = i > 0 && w.hist[i].h.DetectReset(w.hist[i-1].h)
	}
}

// fillHistograms returns samples as columns, which are valid until the next call.
func (s *incremental) fillHistograms(samples []histogramSample) *model.HistogramColumns {
	c := &s.hists
	c.Clear()
	c.Fields = s.chain.fields
	for i, x := range samples {
		c.Append(x.t, x.h, x.reset)
		c.SetStart(x.start)
		if i > 0 && !x.reset && c.Hint[i] == histogram.UnknownCounterReset {
			c.Hint[i] = histogram.NotCounterReset
		}
	}
	return c
}

// addHistogramFunction adds a call to the chain and returns its operand, or nil if that is not possible.
func (c *chain) addHistogramFunction(e *parser.Call) parser.Expr {
	if slices.ContainsFunc(c.aggs, func(a agg) bool { return a.fn != nil }) {
		return nil
	}
	a, last := agg{fn: exec.HistogramFuncOf(e.Func.Name)}, len(e.Args)-1
	for _, arg := range e.Args[:last] {
		n, ok := unwrap(arg).(*parser.NumberLiteral)
		if !ok {
			return nil
		}
		a.args = append(a.args, n.Val)
	}
	if c.aggs = append(c.aggs, a); !a.readsBuckets() {
		c.fields = model.HistogramCountAndSum
	}
	return e.Args[last]
}

// readsBuckets reports whether a is histogram_quantile or histogram_fraction.
func (a agg) readsBuckets() bool { return len(a.args) > 0 }

// readsClassicBuckets reports whether the chain appears to compute a quantile or fraction of classic
// histograms. Loading their samples would be wasted, because every step needs the query engine.
func (c *chain) readsClassicBuckets() bool {
	groupsByLe := func(a agg) bool { return !a.without && slices.Contains(a.grouping, labels.BucketLabel) }
	namesBuckets := func(m *labels.Matcher) bool {
		return m.Name == commonmodel.MetricNameLabel && strings.HasSuffix(m.Value, "_bucket")
	}
	return slices.ContainsFunc(c.aggs, agg.readsBuckets) && (slices.ContainsFunc(c.aggs, groupsByLe) || slices.ContainsFunc(c.matchers, namesBuckets))
}

// apply is fold for a function of native histograms.
func (s *incremental) apply(list []*output, a *agg) (results []*output, ok bool) {
	for _, o := range list {
		if o.hist == nil && !a.readsBuckets() {
			continue
		}
		r := o.into
		if o.hist == nil || r.pass == s.pass { // a classic bucket, or a duplicate label set
			return nil, false
		}
		r.pass, results = s.pass, append(results, r)
		r.value, _ = a.fn(o.hist, a.args, posrange.PositionRange{})
	}
	return results, true
}

// histogramMemory is what an output reuses from step to step.
type histogramMemory struct {
	value histogram.FloatHistogram
	sum   nativehist.Sum
}

func (o *output) histogramMemory() *histogramMemory {
	if o.memory == nil {
		o.memory = &histogramMemory{}
	}
	return o.memory
}

// setHistogram sets o.hist to a copy of h, which may be nil.
func (o *output) setHistogram(h *histogram.FloatHistogram) {
	if o.hist = nil; h != nil {
		o.hist = &o.histogramMemory().value
		h.CopyTo(o.hist)
	}
}

// addHistogram adds h to the group o. h is nil for a float. It returns false if the query engine must
// compute the group.
func (o *output) addHistogram(op parser.ItemType, h *histogram.FloatHistogram) bool {
	if h != nil && o.acc.n == 0 && (op == parser.SUM || op == parser.AVG) {
		o.acc.hists = &o.histogramMemory().sum
		o.acc.hists.Reset()
	}
	sum := o.acc.hists
	if h == nil || sum == nil {
		return h == nil && sum == nil
	}
	return sum.Add(h, nativehist.Compacted) == nil && !(op == parser.AVG && sum.Overflowed())
}

func (o *output) finishHistogram(op parser.ItemType) {
	switch {
	case o.acc.hists == nil:
		o.hist = nil
	case op == parser.AVG:
		o.hist = o.acc.hists.Result(o.acc.n, nativehist.Compacted)
	default:
		o.hist = o.acc.hists.Result(1, nativehist.Compacted)
	}
}
