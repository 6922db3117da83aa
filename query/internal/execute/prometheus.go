package execute

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/plan"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// newPrometheusEngine returns an engine for statements that are already parsed. Each query supplies its own lookback, subquery
// step and use of start timestamps.
func newPrometheusEngine(opts *Options) *promql.Engine {
	return promql.NewEngine(promql.EngineOpts{
		Logger:                   opts.Logger,
		MaxSamples:               opts.MaxSamples,
		Timeout:                  opts.Timeout,
		NoStepSubqueryIntervalFn: func(int64) int64 { return 0 },
		EnableAtModifier:         true,
		EnableNegativeOffset:     true,
		EnablePerStepStats:       true,
		EnableDelayedNameRemoval: opts.DelayedNameRemoval,
		Parser:                   parser.NewParser(parser.Options{}),
	})
}

// runPrometheus evaluates the whole query with the Prometheus engine, and sets res.
func (e *Executor) runPrometheus(ctx context.Context, q *Query, reason string, res *Result) {
	stmt := q.Plan.Stmt
	e.opts.Logger.DebugContext(ctx, "query evaluated by the Prometheus engine", "query", stmt.Text, "why", reason)
	stage, end := q.Tracer.Stage("evaluate with the Prometheus engine")
	defer end()
	stage.Note = reason
	res.Engine = Prometheus

	source := q.External
	if source == nil {
		source = &q.Source
	}
	whole := exec.Part{Expr: ast.Copy(q.Local.Expr), Start: stmt.Start, End: stmt.End, Interval: stmt.Interval, Lookback: stmt.LookbackDelta}
	guard := exec.Query{MaxSamples: int64(e.opts.MaxSamples), SubqueryStep: stmt.SubqueryStep.Milliseconds()}
	guard.Prometheus = func(ctx context.Context, part *exec.Part) (promql.Query, error) {
		return e.newPrometheusQuery(ctx, q.Plan, source, part, true)
	}
	res.Err = guard.CheckCountValues(ctx, whole)
	if res.Err != nil {
		return
	}
	res.owner, res.Err = e.newPrometheusQuery(ctx, q.Plan, source, &whole, q.Plan.Settings.StepStats)
	if res.Err != nil {
		return
	}
	res.Result = *res.owner.Exec(ctx)
	own := res.owner.Stats()
	res.Stats.Samples = own.Samples
	for _, name := range []stats.QueryTiming{stats.QueryPreparationTime, stats.InnerEvalTime, stats.ResultSortTime} {
		*res.Stats.Timers.GetTimer(name) = *own.Timers.GetTimer(name)
	}
}

// newPrometheusQuery returns a query for a part of a plan. It modifies part.Expr, which must be a copy.
func (e *Executor) newPrometheusQuery(ctx context.Context, p *plan.Plan, source storage.Queryable, part *exec.Part, stepStats bool) (promql.Query, error) {
	const placeholder = "0" // the engine has no constructor for a syntax tree
	opts := promql.NewPrometheusQueryOpts(stepStats, part.Lookback, new(!p.Settings.IgnoreStarts))
	var qry promql.Query
	var err error
	if part.Interval == 0 {
		qry, err = e.prometheus.NewInstantQuery(ctx, source, opts, placeholder, part.Start)
	} else {
		qry, err = e.prometheus.NewRangeQuery(ctx, source, opts, placeholder, part.Start, part.End, part.Interval)
	}
	if err != nil {
		return nil, err
	}
	parser.Inspect(part.Expr, func(n parser.Node, _ []parser.Node) error {
		if subquery, ok := n.(*parser.SubqueryExpr); ok && subquery.Step == 0 {
			subquery.Step = p.Stmt.SubqueryStep
		}
		return nil
	})
	stmt := qry.Statement().(*parser.EvalStmt)
	stmt.Expr = part.Expr
	return &chargedQuery{Query: qry, stmt: stmt, subqueryStep: p.Stmt.SubqueryStep, maxSamples: e.opts.MaxSamples}, nil
}

// chargedQuery is a query of the Prometheus engine that charges the budget.Read of its context.
type chargedQuery struct {
	promql.Query
	stmt         *parser.EvalStmt
	subqueryStep time.Duration
	maxSamples   int
	memory       budget.Meter
}

// Exec implements promql.Query. The result stays charged until Close.
func (q *chargedQuery) Exec(ctx context.Context) *promql.Result {
	q.memory.Read = budget.Of(ctx)
	if q.memory.Read == nil {
		return q.Query.Exec(ctx)
	}
	ctx, err := footprint.Begin(ctx, &q.memory, q.stmt, q.subqueryStep.Milliseconds(), q.maxSamples)
	if err != nil {
		return &promql.Result{Err: err}
	}
	res := q.Query.Exec(ctx)
	size, _ := footprint.Value(res.Value)
	q.memory.ReleaseTo(int64(size + footprint.Annotations(res.Warnings)))
	return res
}

// Close implements promql.Query.
func (q *chargedQuery) Close() {
	q.Query.Close()
	q.memory.ReleaseTo(0)
}
