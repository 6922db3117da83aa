package query

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/execute"
	"github.com/strandline-db/strandline/query/internal/plan"
	"github.com/strandline-db/strandline/query/internal/syntax"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Upstream returns the engine as a promql.QueryEngine, for code that uses Prometheus' interfaces.
// Queries made through it are neither queued nor listed as active.
func (e *Engine) Upstream() promql.QueryEngine { return upstreamEngine{e} }

type upstreamEngine struct{ engine *Engine }

// NewInstantQuery implements promql.QueryEngine.
func (u upstreamEngine) NewInstantQuery(ctx context.Context, q storage.Queryable, o promql.QueryOpts, expr string, t time.Time) (promql.Query, error) {
	return u.NewRangeQuery(ctx, q, o, expr, t, t, 0)
}

// NewRangeQuery implements promql.QueryEngine.
func (u upstreamEngine) NewRangeQuery(ctx context.Context, q storage.Queryable, o promql.QueryOpts, expr string, start, end time.Time, step time.Duration) (promql.Query, error) {
	e := u.engine
	var opts QueryOptions
	if o != nil {
		opts = QueryOptions{Lookback: o.LookbackDelta(), Stats: o.EnablePerStepStats()}
		if use := o.UseStartTimestamps(); use != nil {
			opts.IgnoreStartTimestamps = !*use
		}
	}
	stmt, err := e.statements.Parse(ctx, e.newRequest(expr, start, end, step, opts.Lookback))
	if err != nil {
		return nil, err
	}
	// The caller has access to the syntax tree, so it must not be shared.
	own := *stmt
	own.Expr = ast.Copy(stmt.Expr)
	query := &upstreamQuery{engine: e, stmt: &own, settings: e.planSettings(stmt, &opts, nil, nil), args: evaluation{cache: e.cache}}
	query.settings.PushDown = false // q need not be the engine's storage
	if source, ok := q.(*Queryable); ok {
		query.args.storage = source.storage
	} else {
		query.args.external = q
		query.settings.ExternalStorage = true
	}
	query.result = execute.NewResult(query.settings.StepStats)
	return query, nil
}

// upstreamQuery implements promql.Query with the plan and execute stages.
type upstreamQuery struct {
	engine   *Engine
	stmt     *syntax.Statement
	settings plan.Settings
	args     evaluation
	result   *execute.Result
	cancel   atomic.Pointer[context.CancelFunc]
}

// Exec implements promql.Query.
func (q *upstreamQuery) Exec(ctx context.Context) *promql.Result {
	ctx, err := q.engine.withScope(ctx)
	if err != nil {
		return &promql.Result{Err: err}
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	q.cancel.Store(&cancel)
	q.settings.Scope = scope.Of(ctx).String()
	q.args.allowance = allowanceOf(ctx)
	q.result = q.engine.execute(ctx, plan.New(ctx, q.stmt, q.settings, q.engine.statements), &q.args)
	return &q.result.Result
}

// Cancel implements promql.Query.
func (q *upstreamQuery) Cancel() {
	if cancel := q.cancel.Load(); cancel != nil {
		(*cancel)()
	}
}

// Close implements promql.Query.
func (q *upstreamQuery) Close() { q.result.Close() }

// Statement implements promql.Query.
func (q *upstreamQuery) Statement() parser.Statement { return &q.stmt.EvalStmt }

// Stats implements promql.Query.
func (q *upstreamQuery) Stats() *stats.Statistics { return &q.result.Stats }

// String implements promql.Query.
func (q *upstreamQuery) String() string { return q.stmt.Text }
