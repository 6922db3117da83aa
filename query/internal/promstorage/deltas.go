package promstorage

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sort"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/deltas"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// The Prometheus engine has one function table per process, so there is no other way to make the
// fallback recognize deltas. The wrappers change nothing unless the query reads a Querier with a Recorder.
func init() {
	for name, original := range promql.FunctionCalls {
		if functions.Of(name).Has(functions.Deltas) {
			f := &deltaFunction{name: name, original: original, sum: promql.FunctionCalls["sum_over_time"]}
			promql.FunctionCalls[name] = f.call
		}
	}
}

// deltaFunction is rate, irate or increase in the Prometheus engine. It returns the same bits as package exec.
type deltaFunction struct {
	name          string
	original, sum promql.FunctionCall
}

// deltaState is what a deltaFunction knows about the selector that the Prometheus engine is reading.
type deltaState struct {
	current  *iterator // the engine evaluates all steps of one series before it reads the next
	series   *series   // the series that declared applies to
	declared deltas.Declaration
	isPlain  bool // no window of the series needs to be classified
	metadata deltas.Lookup
	kinds    deltas.Series
	terms    deltas.Terms
	t, st    []int64   // of the current window
	v        []float64 // scratch
}

// call implements promql.FunctionCall.
func (f *deltaFunction) call(scalars []promql.Vector, matrix promql.Matrix, args parser.Expressions, enh *promql.EvalNodeHelper) (promql.Vector, annotations.Annotations) {
	set := selectedBy(args[0])
	ignoresStarts := enh.StartTimestamps == nil
	if set == nil || ignoresStarts || len(matrix) == 0 {
		return f.original(scalars, matrix, args, enh)
	}
	state := &set.deltas
	if state.series != state.current.src {
		state.series = state.current.src
		state.declared = state.metadata.Declared(set.selection.q.source.Reader, matrix[0].Metric.Get(commonmodel.MetricNameLabel))
		state.isPlain = !state.declared.MayHaveDeltas() && hasOneCumulativeStart(state.current.cols)
	}
	if state.isPlain {
		return f.ofCumulative(scalars, matrix, args, enh)
	}

	kind := f.classify(state, &matrix[0])
	hasMovingStart := state.hasMovingStart(matrix[0].Floats)
	out, notes := f.ofKind(kind, state, scalars, matrix, args, enh)
	if hasMovingStart {
		notes.Add(deltas.MovingStartWarning(state.metadata.Metric()))
	}
	return out, notes
}

// hasOneCumulativeStart reports whether a series has only floats, which have no start timestamp or the same cumulative one.
func hasOneCumulativeStart(c *model.Columns) bool {
	start := cmp.Or(c.ST...)
	isCumulative := start == 0 || temporality.Of(start) == temporality.Cumulative
	return len(c.Hist) == 0 && isCumulative && !slices.ContainsFunc(c.ST, func(st int64) bool { return st != 0 && st != start })
}

// hasMovingStart is deltas.HasMovingStart for the window that has just been classified.
func (s *deltaState) hasMovingStart(floats []promql.FPoint) bool {
	if len(s.st) != len(floats) {
		return false
	}

	s.v = s.v[:0]
	for _, p := range floats {
		s.v = append(s.v, p.F)
	}
	return deltas.HasMovingStart(s.t, s.st, s.v)
}

// ofKind computes a window as its kind requires.
func (f *deltaFunction) ofKind(kind deltas.Kind, state *deltaState, scalars []promql.Vector, matrix promql.Matrix, args parser.Expressions, enh *promql.EvalNodeHelper) (promql.Vector, annotations.Annotations) {
	switch kind {
	case deltas.Deltas:
		return f.ofDeltas(state, matrix[0], args, enh)
	case deltas.Changed:
		return f.ofChanged(state, matrix[0], args, enh)
	case deltas.Ambiguous:
		out, notes := f.ofCumulative(scalars, matrix, args, enh)
		return out, notes.Add(deltas.AmbiguousWarning(state.metadata.Metric()))
	}
	return f.ofCumulative(scalars, matrix, args, enh)
}

// ofCumulative calls the function of Prometheus, but keeps its warning about overlaps only if deltas.Overlaps agrees.
func (f *deltaFunction) ofCumulative(scalars []promql.Vector, matrix promql.Matrix, args parser.Expressions, enh *promql.EvalNodeHelper) (promql.Vector, annotations.Annotations) {
	out, notes := f.original(scalars, matrix, args, enh)
	if len(notes) > 0 && !hasOverlap(&matrix[0], enh.StartTimestamps) {
		maps.DeleteFunc(notes, func(_ string, note error) bool { return errors.Is(note, annotations.StartTimeOverlapWarning) })
	}
	return out, notes
}

// hasOverlap reports whether deltas.Overlaps is true for any sample of a window.
func hasOverlap(window *promql.Series, starts *promql.StartTimestamps) bool {
	for i := 1; i < len(starts.Floats); i++ {
		if deltas.Overlaps(starts.Floats[i-1], window.Floats[i-1].T, starts.Floats[i]) {
			return true
		}
	}
	for i := 1; i < len(starts.Histograms); i++ {
		if deltas.Overlaps(starts.Histograms[i-1], window.Histograms[i-1].T, starts.Histograms[i]) {
			return true
		}
	}
	return false
}

// selectedBy returns the series of a range selector, or nil unless a Querier reads them for an evaluation.
func selectedBy(arg parser.Expr) *seriesSet {
	ms, ok := arg.(*parser.MatrixSelector)
	if !ok {
		return nil
	}
	vs, ok := ms.VectorSelector.(*parser.VectorSelector)
	if !ok {
		return nil
	}
	set, ok := vs.UnexpandedSeriesSet.(*seriesSet)
	if !ok || set.use.recorder == nil || set.deltas.current == nil {
		return nil
	}
	return set
}

// load finds the timestamps of a window. It returns false if the window cannot consist of deltas.
func (s *deltaState) load(window *promql.Series) bool {
	c := s.current.cols
	s.t = s.t[:0]
	s.st = s.st[:0]
	switch floats, hists := window.Floats, window.Histograms; {
	case len(floats) > 0 && len(hists) == 0 && len(c.ST) > 0:
		i, _ := slices.BinarySearch(c.T, floats[0].T)
		for _, p := range floats {
			for c.T[i] < p.T { // a stale marker
				i++
			}
			s.add(p.T, c.ST[i])
		}
	case len(hists) > 0 && len(floats) == 0 && slices.ContainsFunc(hists, isGauge):
		i := sort.Search(len(c.Hist), func(i int) bool { return c.Hist[i].T >= hists[0].T })
		for _, p := range hists {
			for c.Hist[i].T < p.T {
				i++
			}
			s.add(p.T, c.Hist[i].ST)
		}
	}
	return len(s.t) > 0
}

func isGauge(p promql.HPoint) bool { return p.H.CounterResetHint == histogram.GaugeType }

func (s *deltaState) add(t, st int64) {
	s.t = append(s.t, t)
	s.st = append(s.st, st)
}

func (f *deltaFunction) classify(s *deltaState, window *promql.Series) deltas.Kind {
	loaded := s.load(window)
	if len(window.Floats) > 0 && len(window.Histograms) == 0 {
		if loaded && s.kinds.Reset(s.t, s.st, s.declared) {
			return s.kinds.Kind(0, int32(len(s.t)))
		}
		if slices.ContainsFunc(s.st, func(start int64) bool { return start != 0 }) {
			return deltas.Cumulative
		}
		return s.kindWithoutStarts(window.Floats)
	}
	if !loaded {
		return deltas.Cumulative
	}
	from := 0
	if f.name == "irate" {
		from = max(0, len(s.t)-2)
	}
	hists := window.Histograms[from:]
	return deltas.KindOfHistograms(s.t[from:], s.st[from:], func(i int) bool { return isGauge(hists[i]) })
}

// kindWithoutStarts classifies floats without start timestamps.
func (s *deltaState) kindWithoutStarts(floats []promql.FPoint) deltas.Kind {
	if !s.declared.MayHaveDeltas() {
		return deltas.Cumulative
	}
	s.t = s.t[:0]
	s.v = s.v[:0]
	for _, p := range floats {
		s.t = append(s.t, p.T)
		s.v = append(s.v, p.F)
	}
	if deltas.MayLackStarts(s.declared, s.metadata.Metric(), s.t, s.v) {
		return deltas.Ambiguous
	}
	return deltas.Cumulative
}

// within returns the loaded samples that are in the range of a selector, and the index of the first. The anchored and
// smoothed modifiers add samples outside the range.
func (s *deltaState) within(ms *parser.MatrixSelector, at int64) (w deltas.Window, lo int) {
	w.End = at - ms.VectorSelector.(*parser.VectorSelector).Offset.Milliseconds()
	w.Width = ms.Range.Milliseconds()
	lo, _ = slices.BinarySearch(s.t, w.End-w.Width+1)
	hi, _ := slices.BinarySearch(s.t, w.End+1)
	w.T = s.t[lo:hi]
	w.ST = s.st[lo:hi]
	return w, lo
}

// ofDeltas computes a window of deltas, which has either floats or histograms.
func (f *deltaFunction) ofDeltas(s *deltaState, window promql.Series, args parser.Expressions, enh *promql.EvalNodeHelper) (promql.Vector, annotations.Annotations) {
	ms := args[0].(*parser.MatrixSelector)
	w, lo := s.within(ms, enh.Ts)
	hi := lo + len(w.T)
	if lo == hi {
		return enh.Out, nil
	}
	instant := f.name == "irate" && hi-lo > 1
	if instant {
		lo = hi - 1
	}
	if len(window.Floats) > 0 {
		window.Floats = window.Floats[lo:hi]
	} else {
		window.Histograms = window.Histograms[lo:hi]
	}
	out, notes := f.sum(nil, promql.Matrix{window}, args, enh)
	if len(out) == 0 {
		return out, notes
	}
	if reason := w.TooLong(); reason != nil && !instant {
		notes = notes.Add(deltas.Warning(s.metadata.Metric(), reason))
	}
	reweigh := !instant && !ms.VectorSelector.(*parser.VectorSelector).Anchored
	factor, divisor := 1.0, 1.0
	if instant {
		divisor = float64(s.t[lo]-s.t[lo-1]) / 1000
	} else if f.name != "increase" {
		factor /= ms.Range.Seconds()
	}
	if h := out[0].H; h != nil {
		h.Compact(0)
		if reweigh && w.ReweighHistogram(h, window.Histograms[0].H) != nil {
			return enh.Out, notes // sum has already added the same histograms
		}
		h.Mul(factor).Div(divisor)
		return out, notes
	}
	first, weight := window.Floats[0].F, 1.0
	if reweigh {
		weight = w.FirstWeight()
	}
	increase := deltas.Reweigh(out[0].F, first, weight)
	if f.name == "irate" {
		increase = first * weight // a sum turns -0 into 0
	}
	out[0].F = increase * factor / divisor
	return out, notes
}

// ofChanged computes a window in which the temporality changes.
func (f *deltaFunction) ofChanged(s *deltaState, window promql.Series, args parser.Expressions, enh *promql.EvalNodeHelper) (promql.Vector, annotations.Annotations) {
	w, lo := s.within(args[0].(*parser.MatrixSelector), enh.Ts)
	if len(w.T) < 2 {
		return enh.Out, nil
	}
	hi := lo + len(w.T)
	if len(window.Histograms) > 0 {
		hists := window.Histograms[lo:hi]
		isDelta := func(i int) bool { return isGauge(hists[i]) }
		s.terms.Reset(w, f.name, isDelta, func(previous, next int) bool { return hists[next].H.DetectReset(hists[previous].H) })
		h, err := s.terms.OfHistograms(func(i int) *histogram.FloatHistogram { return hists[i].H })
		if err != nil {
			return enh.Out, annotations.New().Add(annotations.NewMixedExponentialCustomHistogramsWarning(s.metadata.Metric(), args[0].PositionRange()))
		}
		return append(enh.Out, promql.Sample{H: h}), nil
	}
	s.v = s.v[:0]
	for _, p := range window.Floats[lo:hi] {
		s.v = append(s.v, p.F)
	}
	var notes annotations.Annotations
	isDelta, ambiguous := s.kinds.DeltasIn(int32(lo), int32(hi))
	if ambiguous {
		notes.Add(deltas.AmbiguousWarning(s.metadata.Metric()))
	}
	s.terms.Reset(w, f.name, isDelta, func(previous, next int) bool { return s.v[next] < s.v[previous] })
	return append(enh.Out, promql.Sample{F: s.terms.OfFloats(s.v)}), notes
}
