package query

import (
	"context"

	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/query/internal/admit"
	"github.com/strandline-db/strandline/query/internal/allowance"
	"github.com/strandline-db/strandline/query/internal/cache"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/execute"
	"github.com/strandline-db/strandline/query/internal/interrupt"
	"github.com/strandline-db/strandline/query/internal/plan"
	"github.com/strandline-db/strandline/query/internal/promstorage"
	"github.com/strandline-db/strandline/query/internal/syntax"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// run takes a query through all stages. A failure is an *Error.
func (e *Engine) run(ctx context.Context, req syntax.Request, o *QueryOptions) (result *Result, err error) {
	ctx, err = e.withScope(ctx)
	if err != nil {
		return nil, failure(ctx, err)
	}

	// 1. Parse. An invalid query never waits in the queue. A large one is parsed later, so that it needs no memory there.
	var stmt *syntax.Statement
	parsedBytes := e.statements.ParsedBytes(req.Text)
	if parsedBytes <= FreeParsedBytes {
		parsedBytes = 0
		if stmt, err = e.parse(ctx, req, parsedBytes, o.Source); err != nil {
			return nil, err
		}
	}

	// 2. Admit.
	var tracing execute.Tracing
	if o.Trace {
		tracing = execute.StartTracing(req.Text, e.opts.Clock)
	}
	within := scope.Of(ctx)
	_, admitted := tracing.Tracer.Stage("wait in the queue")
	ctx, ticket, err := e.admission.Enter(ctx, ActiveQuery{Expr: req.Text, Client: o.Client, Source: o.Source, Rule: o.Rule,
		Scope: within.String(), Start: req.Start, End: req.End, Step: req.Step})
	admitted()
	if err != nil {
		return nil, failure(ctx, err)
	}
	read := budget.Of(ctx)
	defer func() {
		if result == nil || e.opts.Budget == nil { // without a budget, closing a result is optional
			read.Close()
		}
	}()
	if stmt == nil {
		if stmt, err = e.parse(ctx, req, parsedBytes, o.Source); err != nil {
			ticket.Done(admit.Cost{}, err)
			return nil, err
		}
	}

	// 3. Plan.
	args := &evaluation{storage: e.storage, allowance: allowanceOf(ctx), tracer: tracing.Tracer}
	if !o.NoCache {
		args.cache = e.cache
	}
	p := plan.New(ctx, stmt, e.planSettings(stmt, o, within, args.cache), e.statements)
	// The warnings can require a read, which might fail for lack of time or memory after the evaluation.
	warnings := e.annotator.Warnings(ctx, &stmt.EvalStmt)

	// 4. Reuse the cached steps, and 5. execute the others.
	res, hit := args.cache.Evaluate(ctx, p, e.storage.Reader, tracing.Tracer, func(ctx context.Context, steps *plan.Plan) *execute.Result {
		return e.execute(ctx, steps, args)
	})
	if res.Err == nil {
		res.Err = checkLabels(res.Value)
	}

	// 6. Annotate.
	if res.Err == nil && len(warnings) > 0 {
		res.Warnings.Merge(warnings)
		hit = nil // an encoded result must depend only on the cached entry
	}

	// Return the slot, and keep only the memory of the result.
	if res.Err == nil && e.opts.Budget != nil {
		res.Err = chargeOnly(read, &res.Result, parsedBytes)
	}
	cost := admit.Cost{Engine: res.Engine, Series: res.Stats.Samples.TotalSeries, Samples: res.Stats.Samples.SamplesRead, Objects: model.ObjectReadsOf(ctx).Take()}
	ticket.Done(cost, res.Err)
	if res.Err != nil {
		res.Close()
		failed := failure(ctx, res.Err)
		failed.Trace = tracing.Finish(cost, 0)
		return nil, failed
	}
	result = &Result{Result: &res.Result, Stats: &res.Stats, Trace: tracing.Finish(cost, countSeries(res.Value)), execution: res, read: read, hit: hit}
	result.truncate(o.Limit)
	return result, nil
}

// parse charges the read of ctx, parses a request, and records the usage of its metrics. A failure is an *Error.
func (e *Engine) parse(ctx context.Context, req syntax.Request, parsedBytes int64, source Source) (*syntax.Statement, error) {
	// The charge is not reduced afterwards, because push-down and the Prometheus engine copy the syntax tree.
	if _, err := budget.Of(ctx).ReserveParse(parsedBytes); err != nil {
		return nil, failure(ctx, err)
	}
	stmt, err := e.statements.Parse(ctx, req)
	if err != nil && ctx.Err() != nil {
		return nil, failure(ctx, interrupt.Err(ctx, interrupt.Preparation))
	}
	if err != nil {
		return nil, parseFailure(err)
	}
	e.Used(stmt.Expr, source)
	return stmt, nil
}

// planSettings collects the inputs of a plan from the options and from the state of the cluster and of a cache, which may be nil.
func (e *Engine) planSettings(stmt *syntax.Statement, o *QueryOptions, within *scope.Scope, c *cache.Cache) plan.Settings {
	s := plan.Settings{
		Cache:              c != nil && stmt.Interval != 0 && !o.Stats,
		StepStats:          o.Stats && e.opts.PerStepStats,
		IgnoreStarts:       o.IgnoreStartTimestamps,
		DelayedNameRemoval: e.opts.DelayedNameRemoval,
		Scope:              within.String(),
		MaxSeries:          e.opts.MaxSeries,
	}
	if e.pairs != nil {
		s.ReplicaLabel = e.pairs.ReplicaLabel()
	}
	// The statistics per step would lack the work of the other nodes, and these cannot apply a filter.
	needsLocal := s.StepStats || within.HasFilter()
	s.PushDown = e.cluster.Cluster != nil && !needsLocal && e.cluster.Cluster.Elsewhere()
	s.Repeated = s.PushDown && stmt.Interval == 0 && c.IsPrepared(cache.Key{Text: stmt.Text, Scope: s.Scope})
	return s
}

// evaluation has the arguments of Engine.execute that are the same for all steps of a query.
type evaluation struct {
	storage   *promstorage.Storage
	external  storage.Queryable // see execute.Query
	allowance allowance.Allowance
	cache     *cache.Cache // for label work; may be nil
	tracer    *exec.Tracer // may be nil
}

// execute evaluates all steps of a plan: first its fragments on the nodes that store the data, and then the rest.
func (e *Engine) execute(ctx context.Context, p *plan.Plan, args *evaluation) *execute.Result {
	access := promstorage.Access{Allowance: args.allowance, Recorder: &downsampled.Recorder{}}
	q := &execute.Query{Plan: p, Local: p.Local, Source: promstorage.Queryable{Storage: args.storage, Access: access}, External: args.external, Tracer: args.tracer}
	fragments, err := e.cluster.Push(ctx, q, args.cache)
	if err != nil {
		return execute.Failed(err)
	}

	lease := cache.Acquire[exec.Prepared](args.cache, cache.Key{Text: p.Stmt.Text, Scope: p.Settings.Scope})
	defer lease.Release()
	if lease.Work != nil {
		q.Prepared = lease.Work
		q.Prepared.MaxBytes = lease.MaxBytes
	}
	res := e.executor.Run(ctx, q)
	fragments.AddTo(res)

	if summary := access.Recorder.Summary(); summary != nil {
		res.Downsampled = summary.Checked(downsampled.Checks(&p.Stmt.EvalStmt, p.Stmt.SubqueryStep))
		res.Warnings = res.Downsampled.Annotate(res.Warnings)
	}
	return res
}
