package exec

import (
	"math"
	"strconv"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
)

// classic is the buckets of one classic histogram.
type classic struct {
	lbls    labels.Labels // without le and the metric's name
	buckets []bucket
}

type bucket struct {
	upper float64
	*series
}

// classicQuantiles is histogram_quantile over classic buckets. It groups them once for all steps.
func (ev *evaluation) classicQuantiles(e *parser.Call, qs []float64, all []series, g grid) ([]series, error) {
	notes := quantileNotes(e, qs)
	var out []series
	for _, h := range ev.classics(all, e.Args[1]) {
		out = append(out, h.quantiles(qs, e.Args[1], g, notes))
	}
	ev.noteSteps(notes)
	return ev.merge(withValues(out), g)
}

// quantileNotes returns the annotations of each step about the parameter of histogram_quantile.
func quantileNotes(e *parser.Call, qs []float64) []annotations.Annotations {
	notes := make([]annotations.Annotations, len(qs))
	for i, q := range qs {
		if _, is := outOfRange(q); is {
			notes[i].Add(annotations.NewInvalidQuantileWarning(q, e.Args[0].PositionRange()))
		}
	}
	return notes
}

// classics joins the buckets that differ in le alone.
func (ev *evaluation) classics(all []series, arg parser.Expr) []*classic {
	at, order := map[string]*classic{}, []*classic(nil)
	var buf []byte
	for i := range all {
		ls := all[i].labels()
		le := ls.Get(labels.BucketLabel)
		upper, err := strconv.ParseFloat(le, 64)
		if err != nil || math.IsNaN(upper) {
			ev.notes.Add(annotations.NewBadBucketLabelWarning("", le, arg.PositionRange()))
			continue
		}
		buf = ls.BytesWithoutLabels(buf, labels.BucketLabel)
		h := at[string(buf)]
		if h == nil {
			h = &classic{lbls: labels.NewBuilder(ls).Del(labels.BucketLabel).Del(reserved...).Labels()}
			at[string(buf)] = h
			order = append(order, h)
		}
		h.buckets = append(h.buckets, bucket{upper, &all[i]})
	}
	return order
}

// quantiles computes the quantile at each step of the buckets' spans, and adds to the notes of the step.
func (h *classic) quantiles(qs []float64, arg parser.Expr, g grid, notes []annotations.Annotations) series {
	from, to := g.n, 0
	for _, b := range h.buckets {
		from, to = min(from, b.from), max(to, b.to())
	}
	out := make([]float64, to-from)
	var buckets promql.Buckets
	for i := from; i < to; i++ {
		buckets = buckets[:0]
		for _, b := range h.buckets {
			if v := b.at(i); !isAbsent(v) {
				buckets = append(buckets, promql.Bucket{UpperBound: b.upper, Count: v})
			}
		}
		if len(buckets) == 0 {
			out[i-from] = absent
			continue
		}
		q, forced, _, low, high, diff := promql.BucketQuantile(qs[i], buckets)
		if out[i-from] = q; forced {
			notes[i].Add(annotations.NewHistogramQuantileForcedMonotonicityInfo("", arg.PositionRange(), g.at(i), low, high, diff))
		}
	}
	return series{lbls: h.lbls, set: true, from: from, vals: out}
}
