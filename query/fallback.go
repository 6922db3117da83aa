package query

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/query/exec"
)

// subexprQuery returns a Prometheus query for a subexpression, which reads from q.
func (e *dispatcher) subexprQuery(ctx context.Context, q storage.Queryable, p *exec.Part) (promql.Query, error) {
	const placeholder = "0" // replaced by p.Expr below
	startTimestamps := false
	o := promql.NewPrometheusQueryOpts(true, p.Lookback, &startTimestamps)
	var qry promql.Query
	var err error
	if p.Interval == 0 {
		qry, err = e.subexprEngine.NewInstantQuery(ctx, q, o, placeholder, p.Start)
	} else {
		qry, err = e.subexprEngine.NewRangeQuery(ctx, q, o, placeholder, p.Start, p.End, p.Interval)
	}
	if err != nil {
		return nil, err
	}
	qry.Statement().(*parser.EvalStmt).Expr = p.Expr
	return qry, nil
}

// preselected is a Queryable over series that have already been selected.
type preselected struct {
	*Queryable
	selected []exec.Selected
}

// Querier implements storage.Queryable.
func (p *preselected) Querier(int64, int64) (storage.Querier, error) {
	return &preselectedQuerier{&querier{Queryable: p.Queryable}, p.selected}, nil
}

type preselectedQuerier struct {
	*querier
	selected []exec.Selected
}

// Select implements storage.Querier. Each matcher pointer belongs to exactly one selector.
func (q *preselectedQuerier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	i := slices.IndexFunc(q.selected, func(s exec.Selected) bool { return s.Selector.LabelMatchers[0] == ms[0] })
	s := q.selected[i]
	return &seriesSet{list: s.Series, prior: &prior{q: q.querier, ctx: ctx, req: s.Request}, use: useOf(ctx, hints)}
}
