package query

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Source identifies what started a query.
type Source string

// The sources of queries.
const (
	SourceQuery    Source = "query"    // an API request
	SourceRule     Source = "rule"     // a rule or alert evaluation
	SourceLive     Source = "live"     // a live query
	SourceFragment Source = "fragment" // a query from another node, or a part of one
)

// ActiveQuery is a running or queued query.
type ActiveQuery struct {
	ID      uint64 // that of its budget.Read, unless another query in that read already has it
	Expr    string
	Client  string
	Source  Source
	Rule    string // see QueryOptions.Rule
	Scope   string // see scope.Scope.String
	Since   time.Time
	Running bool // false: queued

	// Start, End and Step are the requested time range. Step is 0 for an instant query.
	Start, End time.Time
	Step       time.Duration
}

// active admits, lists and times the queries of an engine.
type active struct {
	opts   *Options
	budget *budget.Budget
	top    *top
	mu     struct {
		sync.Mutex
		queries map[uint64]*entry
	}
}

type entry struct {
	ActiveQuery
	began  time.Time // after its wait
	cancel context.CancelCauseFunc
}

// cost is what a query took beside time.
type cost struct {
	engine          string // what evaluated it; "": nobody knows
	series, samples int64  // read
	objects         model.ObjectCounts
}

func newActive(opts *Options) *active {
	a := &active{opts: opts, budget: opts.Budget, top: newTop(opts.Clock.Now())}
	if a.budget == nil {
		a.budget = budget.New(budget.Options{Slots: opts.MaxConcurrent, Queued: opts.MaxQueued})
	}
	a.mu.queries = map[uint64]*entry{}
	return a
}

// request describes q to the budget. Each rule is a client, so that a large one cannot starve the others.
func (q *ActiveQuery) request(ctx context.Context) budget.Request {
	req := budget.Request{Client: q.Client, What: q.Expr}
	switch {
	case q.Source == SourceRule && q.Rule != "":
		req.Class, req.Client = budget.Rule, q.Client+": "+q.Rule
	case q.Source == SourceRule:
		req.Class = budget.Rule
	case q.Source == SourceFragment:
		if req.Class = budget.Peer; downsampled.RecorderOf(ctx) != nil {
			req.What = "" // it is part of a query on this node, which keeps its description
		}
	}
	return req
}

// enter waits for a slot. The returned context is canceled when the query is killed. The caller must call
// done once to return the slot, and must close the budget.Read of the context to release the memory.
func (a *active) enter(ctx context.Context, q ActiveQuery) (_ context.Context, done func(cost, error), _ error) {
	ctx, cancel := context.WithCancelCause(ctx)
	ctx, queued := a.budget.Hold(ctx, q.request(ctx))
	defer queued.Close()
	e := &entry{ActiveQuery: q, cancel: cancel}
	e.ID, e.Since = queued.ID(), a.opts.Clock.Now()
	a.add(e)
	ctx, slot, err := a.budget.Admit(ctx, budget.Request{})
	if err != nil {
		if a.remove(e); ctx.Err() != nil {
			err = queueError(ctx)
		}
		cancel(err)
		return nil, nil, err
	}
	ctx, _ = budget.Part(ctx)
	// Other queries can share the slot, so this one counts its downloads separately.
	ctx = model.WithObjectReads(ctx, &model.ObjectReads{BeforeWait: model.ObjectReadsOf(ctx).Wait})
	a.mu.Lock()
	e.Running, e.began = true, a.opts.Clock.Now()
	a.mu.Unlock()
	untrack := func() {}
	if a.opts.Tracker != nil {
		untrack = a.opts.Tracker.Track(e.ActiveQuery)
	}
	return ctx, func(c cost, err error) {
		untrack()
		slot.Close()
		a.remove(e)
		cancel(nil)
		now := a.opts.Clock.Now()
		a.top.add(e, now, c)
		a.log(ctx, e, now.Sub(e.Since), c, err)
	}, nil
}

// queueError words the end of a wait as Prometheus does.
func queueError(ctx context.Context) error {
	if ctx.Err() == context.DeadlineExceeded {
		return promql.ErrQueryTimeout("query queue")
	}
	return failure(ctx, promql.ErrQueryCanceled("query queue"))
}

func (a *active) add(e *entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.mu.queries[e.ID] != nil {
		e.ID = rand.Uint64N(1 << 62)
	}
	a.mu.queries[e.ID] = e
}

func (a *active) remove(e *entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.mu.queries, e.ID)
}

func (a *active) log(ctx context.Context, e *entry, took time.Duration, c cost, err error) {
	if a.opts.SlowQuery < 0 || took < a.opts.SlowQuery {
		return
	}
	attrs := []slog.Attr{slog.String("query", e.Expr), slog.String("client", e.Client), slog.Duration("took", took),
		slog.Duration("waited", e.began.Sub(e.Since)), slog.String("kind", string(e.Source)),
		slog.Time("start", e.Start.UTC()), slog.Time("end", e.End.UTC()), slog.Duration("step", e.Step),
		slog.Int64("series", c.series), slog.Int64("samples", c.samples)}
	if e.Rule != "" {
		attrs = append(attrs, slog.String("rule", e.Rule))
	}
	if c.engine != "" {
		attrs = append(attrs, slog.String("engine", c.engine))
	}
	if c.objects.Requests > 0 {
		attrs = append(attrs, slog.Int64("object_requests", c.objects.Requests), slog.Int64("object_bytes", c.objects.Bytes))
	}
	if err != nil {
		attrs = append(attrs, slog.String("err", err.Error()))
	}
	a.opts.Logger.LogAttrs(ctx, slog.LevelWarn, "slow query", attrs...)
}

// Active lists the running and queued queries, including fragments of other nodes' queries, oldest
// first.
func (e *Engine) Active() []ActiveQuery {
	a, out := e.active, []ActiveQuery{}
	a.mu.Lock()
	for _, q := range a.mu.queries {
		out = append(out, q.ActiveQuery)
	}
	a.mu.Unlock()
	slices.SortFunc(out, func(x, y ActiveQuery) int { return cmp.Or(x.Since.Compare(y.Since), cmp.Compare(x.ID, y.ID)) })
	return out
}

// Kill cancels the query with the given ID and its fragments on all nodes, as if its client had
// disconnected. It returns false if there is no such query. A fragment cannot be killed
// individually, because its query would fall back to reading the samples, which costs more.
func (e *Engine) Kill(id uint64) bool {
	a := e.active
	a.mu.Lock()
	q := a.mu.queries[id]
	a.mu.Unlock()
	if q == nil || q.Source == SourceFragment {
		return false
	}
	q.cancel(ErrKilled)
	return true
}
