package query

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/admit"
	"github.com/strandline-db/strandline/query/internal/annotate"
	"github.com/strandline-db/strandline/query/internal/cache"
	"github.com/strandline-db/strandline/query/internal/execute"
	"github.com/strandline-db/strandline/query/internal/fragment"
	"github.com/strandline-db/strandline/query/internal/promstorage"
	"github.com/strandline-db/strandline/query/internal/pushdown"
	"github.com/strandline-db/strandline/query/internal/syntax"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Engine evaluates PromQL. It is safe for concurrent use.
type Engine struct {
	// Unrestricted copies these fields, so all mutable state must be behind pointers.

	opts         *Options
	parser       parser.Parser
	storage      *promstorage.Storage
	pairs        model.Deduplicator // nil without HA deduplication
	subqueryStep *atomic.Int64      // milliseconds

	// The stages of a query; see pipeline.go.
	statements *syntax.Parser
	admission  *admit.Controller
	cache      *cache.Cache // nil if it is disabled
	cluster    *pushdown.Coordinator
	executor   *execute.Executor
	annotator  *annotate.Annotator

	fragments *fragment.Evaluator
	usage     *usage
	failures  *[NotFound + 1]atomic.Int64
}

// New returns an engine that reads from r. It sets the defaults in the options in place.
//
// If r records the replica label of HA pairs, as the data directory of a server does, the engine reads it through a
// PairReader. See Options.KeepReplicas.
func New(r model.Reader, opts *Options) (*Engine, error) {
	if r == nil {
		return nil, ErrNoReader
	}
	opts = opts.EnsureDefaults()
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	if label := r.Placement().PairLabel; label != "" && !opts.KeepReplicas {
		r = NewPairReader(r, label)
	}
	slots := opts.Budget
	if slots == nil {
		slots = budget.New(budget.Options{Slots: opts.MaxConcurrent, Queued: opts.MaxQueued})
	}
	placement := r.Placement()

	e := &Engine{opts: opts, parser: NewParser(opts), pairs: placement.Deduplicator, usage: newUsage(maxUsageBytes, opts.Clock.Now())}
	e.subqueryStep = new(atomic.Int64)
	e.failures = new([NotFound + 1]atomic.Int64)
	e.SetSubqueryStep(opts.SubqueryStep)
	e.storage = &promstorage.Storage{Reader: Scoped(r), Limits: promstorage.Limits{MaxSeries: opts.MaxSeries, MaxSamples: int64(opts.MaxSamples)}}
	e.statements = syntax.NewParser(e.parser, opts.MaxSamples)
	e.admission = admit.New(admit.Options{Budget: slots, Clock: opts.Clock, SlowQuery: opts.SlowQuery, Logger: opts.Logger, Tracker: opts.Tracker})
	e.cache = cache.New(cache.Options{Bytes: opts.CacheBytes, MaxSamples: opts.MaxSamples, MaxSeries: opts.MaxSeries, Clock: opts.Clock})
	e.executor = execute.New(execute.Options{MaxSamples: opts.MaxSamples, Timeout: opts.Timeout, DelayedNameRemoval: opts.DelayedNameRemoval, Logger: opts.Logger})
	e.cluster = &pushdown.Coordinator{Cluster: placement.Scatterer, Parser: e.statements, Executor: e.executor, MaxSamples: opts.MaxSamples,
		Session: rand.Uint64() | 1, Clock: opts.Clock, Logger: opts.Logger}
	e.annotator = &annotate.Annotator{Reader: e.storage.Reader, MaxSeries: opts.MaxSeries}
	e.fragments = &fragment.Evaluator{Parser: e.statements, Executor: e.executor, Cache: e.cache, MaxSamples: opts.MaxSamples}
	return e, nil
}

// Instant evaluates expr at t. A failure is an *Error.
func (e *Engine) Instant(ctx context.Context, expr string, t time.Time, o QueryOptions) (*Result, error) {
	return e.observe(ctx, e.newRequest(expr, t, t, 0, o.Lookback), &o)
}

// Range evaluates expr from start to end, both inclusive, every step, which must
// be positive. A failure is an *Error.
func (e *Engine) Range(ctx context.Context, expr string, start, end time.Time, step time.Duration, o QueryOptions) (*Result, error) {
	if step <= 0 {
		return nil, &Error{Kind: BadData, Err: fmt.Errorf("step must be positive, got %s", step)}
	}
	return e.observe(ctx, e.newRequest(expr, start, end, step, o.Lookback), &o)
}

// newRequest adds the engine's settings to the arguments of a query.
func (e *Engine) newRequest(expr string, start, end time.Time, step, lookback time.Duration) syntax.Request {
	if lookback <= 0 {
		lookback = e.opts.LookbackDelta
	}
	return syntax.Request{Text: expr, Start: start, End: end, Step: step, Lookback: lookback, SubqueryStep: e.currentSubqueryStep()}
}

// observe runs a query with its timeout and its span, and counts its failure.
func (e *Engine) observe(ctx context.Context, req syntax.Request, o *QueryOptions) (*Result, error) {
	timeout := e.opts.Timeout
	if o.Timeout > 0 {
		timeout = min(timeout, o.Timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if o.NoCache {
		ctx = model.WithoutCachedSamples(ctx)
	}
	o.Source = cmp.Or(o.Source, SourceQuery)
	ctx, end := startSpan(ctx, req.Text, o.Source)
	result, err := e.run(ctx, req, o)
	end(err)
	if err != nil && !budget.Of(ctx).NeedsRestart() {
		e.failures[KindOf(err)].Add(1)
	}
	return result, err
}

// SetSubqueryStep changes Options.SubqueryStep for subsequent queries.
func (e *Engine) SetSubqueryStep(step time.Duration) { e.subqueryStep.Store(step.Milliseconds()) }

func (e *Engine) currentSubqueryStep() time.Duration {
	return time.Duration(e.subqueryStep.Load()) * time.Millisecond
}

// Failures returns the number of queries that failed with an error of kind k.
func (e *Engine) Failures(k Kind) int64 { return e.failures[k].Load() }

// Evaluated returns the number of queries that the columnar executor evaluated, and the number that
// fell back to the Prometheus engine, entirely or in part.
func (e *Engine) Evaluated() (columns, prometheus int64) { return e.executor.Evaluated() }

// Parser returns the engine's parser.
func (e *Engine) Parser() parser.Parser { return e.parser }

// Options returns the options in effect.
func (e *Engine) Options() Options { return *e.opts }

// Queryable returns the storage as the engine sees it, limits included.
func (e *Engine) Queryable() *Queryable {
	return &Queryable{storage: e.storage, isScopeOptional: !e.opts.RequireScope}
}

// CacheStats are the statistics of the query cache.
type CacheStats struct {
	Hits, Misses int64 // steps that were served from the cache, and steps that were computed
	Whole        int64 // queries that were served entirely from the cache
	Bytes        int64 // current size
}

// CacheStats returns the cache statistics, which are zero if the cache is disabled.
func (e *Engine) CacheStats() CacheStats { return CacheStats(e.cache.Stats()) }

// LimitCacheBytes sets the size of the query cache to at most Options.CacheBytes, and evicts the entries
// that exceed it.
func (e *Engine) LimitCacheBytes(bytes int64) { e.cache.Limit(bytes) }
