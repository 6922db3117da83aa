package exec

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/parser/posrange"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// addHistograms is the part of aggregation.add for the native histograms of a batch, of which there
// are n.
func (a *aggregation) addHistograms(ctx context.Context, batch []series, n int) error {
	var grown atomic.Int64
	err := a.divide(ctx, batch, n*4*nativehist.EmptySamples, func(from, to int) error {
		m := meter{ev: a.ev, total: &grown, memory: &budget.Meter{Read: a.ev.read}}
		defer m.memory.ReleaseTo(0)
		for i, s := range batch {
			s.clip(from, to)
			if err := a.addHistogramSeries(ctx, &m, a.of[i], &s); err != nil {
				return err
			}
		}
		return m.flush(ctx)
	})
	if err != nil {
		return fallbackFor(a.e.Expr, err)
	}
	return cmp.Or(a.ev.charge(max(0, int(grown.Load()))*footprint.Point), a.ev.hold(int(grown.Load())))
}

func (a *aggregation) addHistogramSeries(ctx context.Context, m *meter, group int, s *series) error {
	for step, h := range s.eachHistogram {
		sum := &a.accs[group].hists[step-a.groups.list[group].from]
		before := sum.Samples()
		if sum.Add(h, a.mode) != nil {
			return unsupported(mixedBuckets)
		}
		if a.e.Op == parser.AVG && sum.Overflowed() {
			return unsupported(overflowingMean)
		}
		size := sum.Samples()
		if err := m.add(ctx, size-before, size); err != nil {
			return err
		}
	}
	return nil
}

// finishHistograms sets the histograms of the groups.
func (a *aggregation) finishHistograms(ctx context.Context) error {
	if !slices.ContainsFunc(a.accs, func(acc accumulator) bool { return acc.hists != nil }) {
		return nil
	}
	return a.ev.parallel(ctx, len(a.accs), func(k int) error {
		group, acc := &a.groups.list[k], &a.accs[k]
		if acc.hists == nil {
			return nil
		}
		var notes histogramNotes
		group.hists = newHistograms(group)
		for step, h := range group.eachHistogram {
			sum := &acc.hists[step-group.from]
			notes.addSum(sum)
			*h = *sum.Result(divisor(sum, a.e.Op == parser.AVG), a.mode)
		}
		acc.hists = nil
		if notes != 0 {
			a.ev.note(notes.annotations("", a.e.Expr.PositionRange()))
		}
		return nil
	})
}

// asCopied changes h in the way that Copy does. Scaling can make the unused zero count of a histogram
// with custom buckets -0 or NaN, and Prometheus copies a histogram before each operation.
func asCopied(h *histogram.FloatHistogram) *histogram.FloatHistogram {
	if h.UsesCustomBuckets() {
		h.ZeroCount = 0
	}
	return h
}

// scale applies an operator for which scales is true.
func scale(h *histogram.FloatHistogram, op parser.ItemType, v float64) {
	switch asCopied(h); op {
	case parser.MUL:
		nativehist.Compact(h.Mul(v))
	case parser.DIV:
		nativehist.Compact(h.Div(v))
	default:
		h.TrimBuckets(v, op == parser.TRIM_UPPER)
	}
}

// scales reports whether an operator between a histogram and a float returns a histogram.
func scales(op parser.ItemType, floatFirst bool) bool {
	return op == parser.MUL || !floatFirst && (op == parser.DIV || trims(op))
}

// histogramValues applies the operator to two series, of which at least one has native histograms.
func (j *join) histogramValues(out, left, right *series) error {
	op, both := j.e.Op, left.hists != nil && right.hists != nil
	operand := j.e.LHS
	if left.hists == nil {
		left, right, operand = right, left, j.e.RHS
	}
	if both && op != parser.ADD && op != parser.SUB || !both && !scales(op, operand == j.e.RHS) {
		return histogramFallback(operand, ignoredByParent)
	}
	out.vals, out.hists = fill(out.vals, absent), newHistograms(out)
	h := &j.scratch
	for i, l := range left.eachHistogram {
		if isAbsent(right.at(i)) {
			continue
		}
		if l.CopyTo(h); !both {
			scale(h, op, right.at(i))
		} else if !combine(h, op, right.histogramAt(i)) {
			return histogramFallback(operand, annotatedOperand)
		}
		out.setHistogram(i, h)
	}
	return nil
}

// combine adds x to h or subtracts it. It returns false if Prometheus would add an annotation, because
// that engine reports only the last one of each step.
func combine(h *histogram.FloatHistogram, op parser.ItemType, x *histogram.FloatHistogram) bool {
	var collision, reconciled bool
	var err error
	if op == parser.ADD {
		_, collision, reconciled, err = h.Add(x)
	} else {
		_, collision, reconciled, err = h.Sub(x)
		h.CounterResetHint = histogram.GaugeType
	}
	nativehist.Compact(h)
	return !collision && !reconciled && err == nil
}

// HistogramFunc computes a float from a native histogram and the scalar arguments of a function.
type HistogramFunc func(h *histogram.FloatHistogram, args []float64, pos posrange.PositionRange) (float64, annotations.Annotations)

// HistogramFuncOf returns histogram_count, histogram_sum, histogram_avg, histogram_quantile or
// histogram_fraction for native histograms, and nil for any other name.
func HistogramFuncOf(name string) HistogramFunc { return histogramFuncs[name] }

var histogramFuncs = map[string]HistogramFunc{
	"histogram_count": func(h *histogram.FloatHistogram, _ []float64, _ posrange.PositionRange) (float64, annotations.Annotations) {
		return h.Count, nil
	},
	"histogram_sum": func(h *histogram.FloatHistogram, _ []float64, _ posrange.PositionRange) (float64, annotations.Annotations) {
		return h.Sum, nil
	},
	"histogram_avg": func(h *histogram.FloatHistogram, _ []float64, _ posrange.PositionRange) (float64, annotations.Annotations) {
		return h.Sum / h.Count, nil
	},
	"histogram_quantile": func(h *histogram.FloatHistogram, args []float64, pos posrange.PositionRange) (float64, annotations.Annotations) {
		return promql.HistogramQuantile(args[0], h, "", pos)
	},
	"histogram_fraction": func(h *histogram.FloatHistogram, args []float64, pos posrange.PositionRange) (float64, annotations.Annotations) {
		return promql.HistogramFraction(args[0], args[1], h, "", pos)
	},
}

// prometheusHistogramFunc calls Prometheus' implementation of a function whose only argument is a vector
// of native histograms, with one histogram at a time.
func prometheusHistogramFunc(e *parser.Call) HistogramFunc {
	call := promql.FunctionCalls[e.Func.Name]
	return func(h *histogram.FloatHistogram, _ []float64, _ posrange.PositionRange) (float64, annotations.Annotations) {
		out, notes := call([]promql.Vector{{{H: h}}}, nil, e.Args, &promql.EvalNodeHelper{})
		return out[0].F, notes
	}
}

// applyToHistograms replaces the native histograms in a batch with the results of the function e. params
// has the values of its scalar arguments at each step.
func (ev *evaluation) applyToHistograms(ctx context.Context, e *parser.Call, params [][]float64, batch []series) error {
	fn, pos := histogramFuncs[e.Func.Name], e.Args[len(params)].PositionRange()
	if fn == nil {
		fn = prometheusHistogramFunc(e)
	}
	return ev.parallel(ctx, len(batch), func(k int) error {
		s, args := &batch[k], make([]float64, len(params))
		if s.hists == nil {
			return nil
		}
		var all annotations.Annotations
		for i, h := range s.eachHistogram {
			for p := range params {
				args[p] = params[p][i]
			}
			var notes annotations.Annotations
			if s.vals[i-s.from], notes = fn(h, args, pos); notes != nil {
				all.Merge(notes)
			}
		}
		s.hists = nil
		ev.note(all)
		return nil
	})
}

// histogramField is a function that computes a float from each native histogram and ignores floats, such as
// histogram_count.
type histogramField struct {
	node
	ev *evaluation
	e  *parser.Call
}

func (f *histogramField) next(ctx context.Context) ([]series, error) {
	for {
		batch, err := f.node.next(ctx)
		if err != nil || len(batch) == 0 {
			return nil, err
		}
		if batch = slices.DeleteFunc(batch, func(s series) bool { return s.hists == nil }); len(batch) > 0 {
			return batch, f.ev.applyToHistograms(ctx, f.e, nil, batch)
		}
	}
}
