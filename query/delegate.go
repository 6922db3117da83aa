package query

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/delegated"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/partial"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// This file sends repeated queries to their home node, and delegate_serve.go evaluates them there. See DESIGN.md.

const (
	// maxDelegatedBytes is the memory of the largest result that is delegated.
	maxDelegatedBytes = 8 << 20
	// A home has homeTimeout to respond, in addition to a multiple of the time that the query takes locally.
	homeTimeout       = time.Second
	homeTimeoutFactor = 3
	// delegationPause is how long a query is evaluated locally after its home has not returned a result.
	delegationPause = 5 * time.Minute
)

// delegator is a reader of a cluster in which other nodes can evaluate whole queries. It is safe for concurrent use.
type delegator interface {
	// Home returns the node that should evaluate the query with a key, or "" for this one.
	Home(ctx context.Context, key uint64) string
	// Delegate calls Engine.EvaluateDelegated on that node, with data that is at least as recent as that of a local read
	// with ctx. It charges the read for the response.
	Delegate(ctx context.Context, home string, request []byte) ([]byte, error)
}

// delegation is the state of an engine that delegates queries.
type delegation struct {
	delegator
	succeeded, failed atomic.Int64
	mu                struct {
		sync.Mutex
		current, previous map[uint64]localRun // of at least recentQueries queries
	}
}

// localRun records that a query has succeeded on this node with a small result, so that it can be delegated.
type localRun struct {
	took        time.Duration // the longest evaluation
	pausedUntil time.Time
}

// newDelegation returns nil unless the cluster can delegate queries and there is a cache to gain from.
func newDelegation(cluster model.Scatterer, c *cache) *delegation {
	if d, ok := cluster.(delegator); ok && c != nil {
		return &delegation{delegator: d}
	}
	return nil
}

func (d *delegation) lastRun(key uint64) (run localRun, found bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	run, found = d.mu.current[key]
	if !found {
		run, found = d.mu.previous[key]
	}
	return run, found
}

func (d *delegation) record(key uint64, run localRun) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.current == nil || len(d.mu.current) >= recentQueries {
		d.mu.previous = d.mu.current
		d.mu.current = map[uint64]localRun{}
	}
	d.mu.current[key] = run
}

func (d *delegation) forget(key uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.mu.current, key)
	delete(d.mu.previous, key)
}

// Delegated returns the number of queries whose result came from another node, and the number that were evaluated
// locally after another node had not returned one.
func (e *Engine) Delegated() (succeeded, failed int64) {
	if e.delegation == nil {
		return 0, 0
	}
	return e.delegation.succeeded.Load(), e.delegation.failed.Load()
}

// execute evaluates a query on its home node if possible, and otherwise locally.
func (e *Engine) execute(ctx context.Context, q *dispatchedQuery, asked *ActiveQuery, o *QueryOptions) (*promql.Result, cost) {
	d := e.delegation
	if d == nil || !o.Delegate || o.NoCache || o.Stats || o.Trace {
		return executeLocally(ctx, q)
	}
	home := d.Home(ctx, xxhash.Sum64String(asked.Scope+"\x00"+asked.Expr))
	if home == "" {
		return executeLocally(ctx, q)
	}
	key := xxhash.Sum64(fmt.Appendf(nil, "%d %d %q %s", asked.Step, asked.End.Sub(asked.Start), asked.Scope, asked.Expr))
	run, repeated := d.lastRun(key)
	timeout := homeTimeout + homeTimeoutFactor*run.took
	deadline, _ := ctx.Deadline() // Engine.run has set one
	if repeated && !e.opts.Clock.Now().Before(run.pausedUntil) && time.Until(deadline) > 2*timeout {
		res, took, err := e.delegate(ctx, home, timeout, q, asked)
		if err == nil {
			d.succeeded.Add(1)
			d.record(key, run)
			return res, took
		}
		if ctx.Err() != nil {
			return executeLocally(ctx, q) // which reports the cancellation
		}
		d.failed.Add(1)
		e.opts.Logger.DebugContext(ctx, "failed to delegate a query; evaluating it locally", "node", home, "query", asked.Expr, "err", err)
		run.pausedUntil = e.opts.Clock.Now().Add(delegationPause)
	}
	began := time.Now()
	res, took := executeLocally(ctx, q)
	run.took = max(run.took, time.Since(began))
	if size, unused := footprint.Value(res.Value); res.Err == nil && size-unused <= maxDelegatedBytes && took.objects.Requests == 0 {
		d.record(key, run)
	} else {
		d.forget(key)
	}
	return res, took
}

func executeLocally(ctx context.Context, q *dispatchedQuery) (*promql.Result, cost) {
	res := q.Exec(ctx)
	took := q.cost()
	took.objects = model.ObjectReadsOf(ctx).Take()
	return res, took
}

// delegate returns the result of a query from its home node.
func (e *Engine) delegate(ctx context.Context, home string, timeout time.Duration, q *dispatchedQuery, asked *ActiveQuery) (*promql.Result, cost, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ctx, memory := budget.Part(ctx) // Engine.run charges for the final result
	defer memory.Close()
	allowed := allowanceOf(ctx)
	req := &delegated.Request{
		Settings: e.settingsHash(), Expr: asked.Expr, Scope: scope.Of(ctx).String(), Start: asked.Start, End: asked.End, Step: asked.Step,
		Lookback: q.Statement().(*parser.EvalStmt).LookbackDelta, StartTimestamps: q.startTimestamps,
		Allowance: allowed.Samples, Workers: allowed.Workers,
	}
	key := cacheKey{text: req.Expr, scope: req.Scope, step: req.Step.Milliseconds(), delegatedRange: req.End.Sub(req.Start), delegated: true}
	known := e.cache.get(key)
	if known != nil {
		req.Known = known.tag
	}
	b, err := e.delegation.Delegate(ctx, home, req.Append(nil))
	if err != nil {
		return nil, cost{}, err
	}
	response, err := delegated.ParseResponse(b)
	if err != nil {
		return nil, cost{}, err
	}
	if response.Declined != "" {
		return nil, cost{}, errors.New(response.Declined)
	}
	var res *promql.Result
	if known != nil && known.tag == response.Tag {
		res = q.delegatedResult(key, known)
	} else if res, err = e.decodeDelegated(q, key, response, memory); err != nil {
		return nil, cost{}, err
	}
	allowed.tell(response.Metered)
	return res, cost{engine: response.Engine, series: response.Series, samples: response.Samples}, nil
}

// decodeDelegated returns the result in a response. That of a range query is cached, so that neither the home nor
// the caller of the engine encodes it again for the next viewer of a dashboard.
func (e *Engine) decodeDelegated(q *dispatchedQuery, key cacheKey, response *delegated.Response, memory *budget.Read) (*promql.Result, error) {
	const decodedPerByte = 2
	if err := memory.Reserve(decodedPerByte * int64(len(response.Result))); err != nil {
		return nil, err
	}
	value, notes, err := delegated.ParseResult(response.Result)
	if err != nil {
		return nil, err
	}
	matrix, isMatrix := value.(promql.Matrix)
	if !isMatrix || key.step == 0 {
		return &promql.Result{Value: value, Warnings: annotationsOf(notes)}, nil
	}
	return q.delegatedResult(key, e.keepDelegated(key, response.Tag, matrix, notes)), nil
}

func (e *Engine) keepDelegated(key cacheKey, tag uint64, matrix promql.Matrix, notes []partial.Note) *answer {
	a := &answer{tag: tag, series: matrix, notes: notes}
	a.weigh()
	e.cache.put(key, a)
	return a
}

// delegatedResult returns a cached result of another node as the result of q.
func (q *dispatchedQuery) delegatedResult(key cacheKey, a *answer) *promql.Result {
	q.cacheHit = &cacheHit{key: key, answer: a}
	return &promql.Result{Value: append(promql.Matrix{}, a.series...), Warnings: annotationsOf(a.notes)}
}

// settingsHash identifies the settings that affect results, except for those that a delegated.Request specifies.
func (e *Engine) settingsHash() uint64 {
	o := e.opts
	return xxhash.Sum64(fmt.Appendln(nil, o.MaxSamples, o.MaxSeries, e.ng.subqueryStep.Load(), o.ExperimentalFunctions,
		o.BinopFillModifiers, o.UnquotedUTF8Names, o.DelayedNameRemoval, e.replicaLabel()))
}
