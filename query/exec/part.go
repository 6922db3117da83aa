package exec

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Part is a part of a query's expression that this package has no code for, and at which times
// Prometheus' engine is to evaluate it.
type Part struct {
	Expr       parser.Expr
	Start, End time.Time
	Interval   time.Duration // 0: at one instant
	Lookback   time.Duration
	Selected   []Selected
}

// Selected is what was found for a selector: of the same instant as all of the query.
type Selected struct {
	Selector *parser.VectorSelector
	Request  *model.SelectRequest
	Series   []model.Series
}

// fallbackNode returns a node that evaluates expr with the Prometheus engine.
func (ev *evaluation) fallbackNode(expr parser.Expr, g grid) node {
	selected, took := ev.selectorsOf(expr), ev.tally.part()
	return ev.list(traits{alike: true}, func(ctx context.Context) ([]series, error) {
		p := &Part{Expr: expr, Start: time.UnixMilli(g.start), End: time.UnixMilli(g.end), Lookback: ev.q.Stmt.LookbackDelta}
		if g.start != g.end {
			p.Interval = time.Duration(g.step) * time.Millisecond
		}
		for _, s := range selected {
			all, err := s.whole(ctx)
			if err != nil {
				return nil, err
			}
			p.Selected = append(p.Selected, Selected{s.of, s.req, all})
		}
		if err := ev.q.CheckCountValues(ctx, *p); err != nil {
			return nil, err
		}
		defer restoring(expr)()
		qry, err := ev.q.Prometheus(ctx, p)
		if err != nil {
			return nil, unsupported(err.Error())
		}
		defer qry.Close()
		res := qry.Exec(ctx)
		*took = *qry.Stats().Samples
		if len(selected) > 0 {
			selected[0].read = took.SamplesRead
		}
		if err := done(ctx); err != nil {
			return nil, err
		}
		if tooMany, is := errors.AsType[promql.ErrTooManySamples](res.Err); is {
			return nil, tooMany
		}
		if budget.Exhausted(res.Err) {
			return nil, res.Err
		}
		if res.Err != nil { // the whole query is to end in it
			return nil, unsupported("a subexpression failed")
		}
		ev.peak = max(ev.peak, ev.held+int64(took.PeakSamples))
		ev.note(res.Warnings)
		return ev.columnsOf(res.Value, expr, g)
	})
}

// selectorsOf has the series of the selectors in a part looked up with those of all others.
func (ev *evaluation) selectorsOf(part parser.Expr) (found []*selection) {
	lookback := ev.q.Stmt.LookbackDelta.Milliseconds()
	ranged := int64(0) // the range of which the next selector is; 0: it is of none
	parser.Inspect(part, func(n parser.Node, path []parser.Node) error {
		switch n := n.(type) {
		case *parser.MatrixSelector:
			ranged = n.Range.Milliseconds()
		case *parser.VectorSelector:
			in := ev.inside
			for _, x := range path {
				if x, is := x.(*parser.SubqueryExpr); is {
					in = in.with(x)
				}
			}
			width := cmp.Or(ranged, lookback)
			if ranged > 0 && (n.Anchored || n.Smoothed) {
				width += lookback
			}
			found, ranged = append(found, &selection{of: n, req: ev.request(n, in, width)}), 0
		}
		return nil
	})
	ev.selectors = append(ev.selectors, found...)
	return found
}

// restoring returns what undoes that Prometheus' engine keeps series in the expressions that it
// evaluates, and what subqueries gave.
func restoring(part parser.Expr) func() {
	args := map[*parser.Call]parser.Expressions{}
	parser.Inspect(part, func(n parser.Node, _ []parser.Node) error {
		if call, is := n.(*parser.Call); is {
			args[call] = slices.Clone(call.Args)
		}
		return nil
	})
	return func() {
		for call, were := range args {
			copy(call.Args, were)
		}
		parser.Inspect(part, func(n parser.Node, _ []parser.Node) error {
			if vs, is := n.(*parser.VectorSelector); is {
				vs.Series, vs.UnexpandedSeriesSet = nil, nil
			}
			return nil
		})
	}
}

// columnsOf converts the result of the Prometheus engine for expr to series.
func (ev *evaluation) columnsOf(v parser.Value, expr parser.Expr, g grid) (out []series, err error) {
	add := func(ls labels.Labels, histograms bool, points ...promql.FPoint) {
		if histograms && err == nil {
			err = histogramFallback(expr, fallbackResult)
		}
		if len(points) == 0 || err != nil {
			return
		}
		s, step := series{lbls: ls, set: true}, func(p promql.FPoint) int { return int((p.T - g.start) / g.step) }
		s.cover(step(points[0]), step(points[len(points)-1])+1, g.n)
		for _, p := range points {
			s.vals[step(p)-s.from] = p.F
		}
		out, err = append(out, s), ev.retain(&s)
	}
	switch v := v.(type) {
	case promql.Scalar:
		add(labels.EmptyLabels(), false, promql.FPoint{T: g.start, F: v.V})
	case promql.Vector:
		for _, s := range v {
			add(s.Metric, s.H != nil, promql.FPoint{T: g.start, F: s.F})
		}
	case promql.Matrix:
		for _, s := range v {
			add(s.Metric, len(s.Histograms) > 0, s.Floats...)
		}
	}
	return out, err
}
