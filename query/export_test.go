package query

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/admit"
	"github.com/strandline-db/strandline/query/internal/exec"
)

// SetBatchPoints makes fragments evaluate few series at a time.
func (e *Engine) SetBatchPoints(n int) { e.fragments.BatchPoints = n }

// Scattered returns a query of Upstream that uses push-down, and a function that counts its successful fragments after Exec.
// The step of an instant query is 0.
func (e *Engine) Scattered(ctx context.Context, o promql.QueryOpts, expr string, start, end time.Time, step time.Duration) (promql.Query, func() int, error) {
	qry, err := e.Upstream().NewRangeQuery(ctx, e.Queryable(), o, expr, start, end, step)
	if err != nil {
		return nil, nil, err
	}
	q, trace := qry.(*upstreamQuery), &Trace{}
	q.settings.PushDown = true
	q.args.tracer = exec.NewTracer(expr, e.opts.Clock, trace)
	return q, func() int {
		return len(slices.DeleteFunc(trace.Parts[0].Parts, func(fragment *Trace) bool { return fragment.Note != "" }))
	}, nil
}

// SharedTree returns the syntax tree that the instant queries with a text use.
func (e *Engine) SharedTree(expr string) (parser.Expr, error) {
	stmt, err := e.statements.Parse(context.Background(), e.newRequest(expr, time.Unix(0, 0), time.Unix(0, 0), 0, 0))
	if err != nil {
		return nil, err
	}
	return stmt.Expr, nil
}

// MaxTop is the maximum number of expressions whose cost is kept.
const MaxTop = admit.MaxTop

// LimitUsage changes how much memory the names of queried metrics may take.
func (e *Engine) LimitUsage(bytes int) { e.usage.max = bytes }
