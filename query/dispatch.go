package query

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/strandline-db/strandline/query/exec"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// dispatcher is a promql.QueryEngine that chooses how each query is evaluated: from the cache, by the
// columnar engine (package exec), or by the embedded Prometheus engine, which also parses and prepares
// every query.
type dispatcher struct {
	*promql.Engine
	subexprEngine *promql.Engine // evaluates fallback subexpressions, with per-step statistics
	opts          *Options
	subqueryStep  atomic.Int64 // milliseconds
	memory        exec.Memory
	cache         *cache // nil if it is disabled

	columnarQueries atomic.Int64 // evaluated entirely by the columnar engine
	fallbackQueries atomic.Int64 // evaluated at least in part by the Prometheus engine
}

var _ promql.QueryEngine = (*dispatcher)(nil)

// NewInstantQuery implements promql.QueryEngine.
func (e *dispatcher) NewInstantQuery(ctx context.Context, q storage.Queryable, o promql.QueryOpts, expr string, t time.Time) (promql.Query, error) {
	qry, err := e.Engine.NewInstantQuery(ctx, q, o, expr, t)
	return e.checked(e.dispatch(qry, q, o), err)
}

// NewRangeQuery implements promql.QueryEngine.
func (e *dispatcher) NewRangeQuery(ctx context.Context, q storage.Queryable, o promql.QueryOpts, expr string, start, end time.Time, step time.Duration) (promql.Query, error) {
	qry, err := e.Engine.NewRangeQuery(ctx, q, o, expr, start, end, step)
	return e.checked(e.dispatch(qry, q, o), err)
}

// checked rejects a newly built query that has too many steps.
func (e *dispatcher) checked(qry promql.Query, err error) (promql.Query, error) {
	if err != nil {
		return qry, err
	}
	step := time.Duration(e.subqueryStep.Load()) * time.Millisecond
	if err := checkSteps(qry.Statement().(*parser.EvalStmt), step, e.opts.MaxSamples); err != nil {
		qry.Close()
		return nil, err
	}
	return qry, nil
}

// Reasons why the columnar engine cannot evaluate a query, whatever its expression.
var (
	errExternalStorage = errors.New("the query reads an external storage.Queryable")
	errDelayedNames    = errors.New("delayed name removal")
)

// dispatch wraps a query that the Prometheus engine has prepared.
func (e *dispatcher) dispatch(qry promql.Query, q storage.Queryable, o promql.QueryOpts) promql.Query {
	if qry == nil {
		return nil
	}
	dq := &dispatchedQuery{Query: &chargedQuery{Query: qry, e: e}, e: e, queryable: q}
	dq.source, _ = q.(columnarSource)
	dq.startTimestamps = e.opts.StartTimestamps
	if o != nil {
		if s := o.UseStartTimestamps(); s != nil {
			dq.startTimestamps = *s
		}
		dq.stepStats = e.opts.PerStepStats && o.EnablePerStepStats()
	}
	switch {
	case dq.source == nil:
		dq.fallbackReason = errExternalStorage
	case e.opts.DelayedNameRemoval:
		dq.fallbackReason = errDelayedNames
	}
	return dq
}

// columnarSource is a storage.Queryable that the columnar engine can read.
type columnarSource interface {
	storage.Queryable
	// reader returns the reader to evaluate on, and its limits.
	reader() (model.Reader, Limits)
	// base returns the underlying storage, without the results of pushed-down aggregations.
	base() *Queryable
	// warnings returns the annotations that come with the data.
	warnings() annotations.Annotations
}

func (q *Queryable) reader() (model.Reader, Limits)  { return Metered(q.r), q.limits }
func (q *Queryable) base() *Queryable                { return q }
func (*Queryable) warnings() annotations.Annotations { return nil }

// dispatchedQuery is a query that uses the cache and the columnar engine if it can.
type dispatchedQuery struct {
	promql.Query
	e               *dispatcher
	queryable       storage.Queryable
	source          columnarSource // queryable, if the columnar engine can read it
	stepStats       bool
	noCache         bool
	startTimestamps bool
	fallbackReason  error        // why the Prometheus engine evaluates the whole query; nil if it does not
	partialFallback bool         // the Prometheus engine evaluated some subexpressions
	tracer          *exec.Tracer // nil unless a trace was requested
	cached          *cachedRange // nil if the cache is not used
	cacheHit        *cacheHit    // nil unless the result is a part of a cached answer
	fromCache       bool         // no step was evaluated
	order           uint64       // see exec.Result
	tied            bool         // see exec.Result

	downsampled *downsampled.Summary // of the steps that were evaluated
}

// Exec implements promql.Query.
func (q *dispatchedQuery) Exec(ctx context.Context) *promql.Result {
	if q.cached != nil {
		return q.cached.exec(ctx)
	}
	return q.evaluate(ctx)
}

// addStats adds the statistics of x, which computed some of the steps of q.
func (q *dispatchedQuery) addStats(x *dispatchedQuery) {
	if x.fallbackReason != nil {
		q.fallbackReason = x.fallbackReason
	}
	q.partialFallback = q.partialFallback || x.partialFallback
	if to, from := q.Stats().Samples, x.Stats().Samples; to != nil && from != nil {
		to.TotalSeries += from.TotalSeries
		to.TotalSamples += from.TotalSamples
		to.SamplesRead += from.SamplesRead
		to.UpdatePeak(from.PeakSamples)
	}
}

// evaluate computes all steps, without the cache. It must be called at most once.
func (q *dispatchedQuery) evaluate(ctx context.Context) *promql.Result {
	ctx, recorder := downsampled.Record(ctx)
	var checks []downsampled.Check
	if stmt, ok := q.Statement().(*parser.EvalStmt); ok { // before push-down replaces parts of it
		checks = downsampled.Checks(stmt, time.Duration(q.e.subqueryStep.Load())*time.Millisecond)
	}
	var res *promql.Result
	if s, ok := q.source.(*scattered); ok {
		res = s.evaluate(ctx, q, q.runEngine)
	} else {
		res = q.runEngine(ctx)
	}
	q.downsampled = recorder.Summary().Checked(checks)
	res.Warnings = q.downsampled.Annotate(res.Warnings)
	return res
}

// runEngine evaluates the query with the columnar engine if possible, and otherwise with Prometheus'.
func (q *dispatchedQuery) runEngine(ctx context.Context) *promql.Result {
	stmt, ok := q.Statement().(*parser.EvalStmt)
	if !ok {
		return q.Query.Exec(ctx)
	}
	if q.fallbackReason == nil {
		r, err := q.evaluateColumnar(ctx, stmt)
		if !errors.Is(err, exec.ErrUnsupported) {
			if q.partialFallback {
				q.e.fallbackQueries.Add(1)
			} else {
				q.e.columnarQueries.Add(1)
			}
			return r
		}
		q.fallbackReason = err
	}
	q.e.fallbackQueries.Add(1)
	q.e.opts.Logger.DebugContext(ctx, "query evaluated by the Prometheus engine", "query", q.String(), "why", q.fallbackReason)
	stage, end := q.tracer.Stage("evaluate with the Prometheus engine")
	defer end()
	stage.Note = strings.TrimPrefix(q.fallbackReason.Error(), exec.ErrUnsupported.Error()+": ")
	guard := exec.Query{MaxSamples: int64(q.e.opts.MaxSamples), SubqueryStep: q.e.subqueryStep.Load()}
	guard.Prometheus = func(ctx context.Context, p *exec.Part) (promql.Query, error) {
		return q.subexprQuery(ctx, q.queryable, p)
	}
	whole := exec.Part{Expr: stmt.Expr, Start: stmt.Start, End: stmt.End, Interval: stmt.Interval, Lookback: stmt.LookbackDelta}
	if err := guard.CheckCountValues(ctx, whole); err != nil {
		return &promql.Result{Err: err}
	}
	return q.Query.Exec(ctx)
}

// evaluateColumnar runs the columnar engine. An error is also set in the result.
func (q *dispatchedQuery) evaluateColumnar(ctx context.Context, stmt *parser.EvalStmt) (*promql.Result, error) {
	s := q.Stats()
	defer s.Timers.GetTimer(stats.ExecTotalTime).Start().Stop()
	defer s.Timers.GetTimer(stats.EvalTotalTime).Start().Stop()
	stage, end := q.tracer.Stage("evaluate with the columnar engine")
	defer end()
	x := q.columnarQuery(stmt, q.source)
	x.Workers = allowanceOf(ctx).Workers
	x.Prometheus = func(ctx context.Context, p *exec.Part) (promql.Query, error) {
		return q.subexprQuery(ctx, &preselected{q.source.base(), p.Selected}, p)
	}
	if x.Tracer = q.tracer; x.Tracer != nil {
		x.Reader = tracedReader(x.Reader, x.Tracer, stage)
	}
	if c := q.e.cache; c != nil && !q.noCache {
		key := preparedKey{text: q.String(), scope: scope.Of(ctx).String()}
		if entry := c.acquirePrepared(key, q.e.opts.Clock.Now()); entry != nil {
			defer c.releasePrepared(entry)
			x.Prepared = &entry.Prepared
		}
	}
	r, err := exec.Run(ctx, x)
	if errors.Is(err, exec.ErrUnsupported) {
		stage.Parts = nil // the Prometheus engine starts over
	} else if r != nil {
		*s.Samples = *r.Stats
	}
	if err != nil {
		return &promql.Result{Err: err}, err
	}
	q.order, q.partialFallback = r.Order, r.InPart
	q.tied = r.Tied
	return &promql.Result{Value: r.Value, Warnings: r.Notes.Merge(q.source.warnings())}, nil
}

// cost returns the resources that the query used. It is valid after Exec.
func (q *dispatchedQuery) cost() cost {
	c := cost{engine: "columns"}
	switch {
	case q.fromCache:
		c.engine = "cache"
	case q.fallbackReason != nil || q.partialFallback:
		c.engine = "prometheus"
	}
	if s := q.Stats().Samples; s != nil {
		c.series, c.samples = s.TotalSeries, s.SamplesRead
	}
	return c
}

// columnarQuery returns the columnar query for a statement, with the options of q.
func (q *dispatchedQuery) columnarQuery(stmt *parser.EvalStmt, source columnarSource) *exec.Query {
	e := q.e
	r, limits := source.reader()
	return &exec.Query{Stmt: stmt, Reader: r, MaxSeries: limits.MaxSeries, MaxSamples: int64(e.opts.MaxSamples),
		SubqueryStep: e.subqueryStep.Load(), StepStats: q.stepStats, StartTimestamps: q.startTimestamps, Memory: &e.memory}
}
