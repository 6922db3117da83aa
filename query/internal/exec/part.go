package exec

import (
	"cmp"
	"context"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/shard/model"
)

// Part is a part of a query's expression that this package has no code for, and at which times
// Prometheus' engine is to evaluate it.
type Part struct {
	// Expr is a copy that the engine may change. It shares only the label matchers with the statement.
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
		qry, err := ev.q.prepare(ctx, *p)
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
		if exceedsLimit(res.Err) {
			return nil, res.Err
		}
		if res.Err != nil {
			return nil, failure{res.Err}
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

// prepare returns the Prometheus query for a copy of the part. That engine changes the tree that it
// evaluates, and the same tree may be evaluated again.
func (q *Query) prepare(ctx context.Context, p Part) (promql.Query, error) {
	p.Expr = ast.Copy(p.Expr)
	return q.Prometheus(ctx, &p)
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
