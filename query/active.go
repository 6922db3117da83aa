package query

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/strandline-db/strandline/shard/model"
)

// Source identifies what started a query.
type Source string

// The sources of queries.
const (
	SourceQuery    Source = "query"    // an API request
	SourceRule     Source = "rule"     // a rule or alert evaluation
	SourceLive     Source = "live"     // a live query
	SourceFragment Source = "fragment" // part of a query from another node
)

// ActiveQuery is a running or queued query.
type ActiveQuery struct {
	ID      uint64
	Expr    string
	Client  string
	Source  Source
	Since   time.Time
	Running bool // false: queued

	// Start, End and Step are the requested time range. Step is 0 for an instant query.
	Start, End time.Time
	Step       time.Duration
}

// active bounds, lists and times the queries of an engine.
type active struct {
	opts  *Options
	ids   *atomic.Uint64 // the last one given
	top   *top
	slots *Slots
	mu    struct {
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

func newActive(opts *Options, ids *atomic.Uint64, t *top) *active {
	a := &active{opts: opts, ids: ids, top: t, slots: NewSlots(opts.MaxConcurrent)}
	a.mu.queries = map[uint64]*entry{}
	return a
}

// enter waits for a turn of q, which is to say what is asked and who asks. The returned context
// ends when the query is killed; done must be called once with what the query took and its error.
func (a *active) enter(ctx context.Context, q ActiveQuery) (context.Context, func(cost, error), error) {
	ctx, cancel := context.WithCancelCause(ctx)
	e := &entry{ActiveQuery: q, cancel: cancel}
	e.Since = a.opts.Clock.Now()
	if err := a.add(e); err != nil {
		cancel(err)
		return nil, nil, err
	}
	ctx, release, err := a.slots.Acquire(ctx)
	if err != nil {
		a.remove(e)
		err := queueError(ctx)
		cancel(err)
		return nil, nil, err
	}
	a.mu.Lock()
	e.Running, e.began = true, a.opts.Clock.Now()
	a.mu.Unlock()
	return ctx, func(c cost, err error) {
		release()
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

func (a *active) add(e *entry) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	max := a.opts.MaxConcurrent + a.opts.MaxQueued
	if a.opts.MaxQueued < 0 {
		max = a.opts.MaxConcurrent
	}
	if len(a.mu.queries)-int(a.slots.moved.Load()) >= max {
		limit := &model.LimitError{What: "concurrent queries", Limit: int64(a.opts.MaxConcurrent), Flag: "query-max-concurrent",
			Whose: "server", Remedy: "retry later"}
		return fmt.Errorf("%w: %w", model.ErrOverloaded, limit)
	}
	e.ID = a.ids.Add(1)
	a.mu.queries[e.ID] = e
	return nil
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

func (a *active) list(out []ActiveQuery) []ActiveQuery {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, q := range a.mu.queries {
		out = append(out, q.ActiveQuery)
	}
	return out
}

// Active lists the running and queued queries, including fragments of other nodes' queries, oldest
// first.
func (e *Engine) Active() []ActiveQuery {
	out := e.fragments.list(e.active.list([]ActiveQuery{}))
	slices.SortFunc(out, func(x, y ActiveQuery) int { return cmp.Compare(x.ID, y.ID) })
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
	if q != nil {
		q.cancel(ErrKilled)
	}
	return q != nil
}
