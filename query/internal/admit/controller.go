package admit

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/query/internal/interrupt"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

// Options configure a Controller.
type Options struct {
	Budget    *budget.Budget
	Clock     clock.Clock
	SlowQuery time.Duration // the duration above which a query is logged; negative: never
	Logger    *slog.Logger
	Tracker   Tracker // optional
}

// Controller admits, lists and times queries.
type Controller struct {
	opts Options
	top  *topQueries
	mu   struct {
		sync.Mutex
		active map[uint64]*Ticket
	}
}

// New returns a controller without active queries.
func New(opts Options) *Controller {
	c := &Controller{opts: opts, top: newTopQueries(opts.Clock.Now())}
	c.mu.active = map[uint64]*Ticket{}
	return c
}

// Ticket is the registration of an active query.
type Ticket struct {
	controller *Controller
	query      Query
	ctx        context.Context // for the slow query log
	cancel     context.CancelCauseFunc
	slot       *budget.Read
	started    time.Time // when it left the queue
	untrack    func()    // nil without a Tracker
}

// Enter waits for a slot. The returned context is canceled when the query is killed; it is also returned with an error. The
// caller must call Ticket.Done once to return the slot, and must close the budget.Read of the context to release the memory.
func (c *Controller) Enter(ctx context.Context, q Query) (context.Context, *Ticket, error) {
	return c.enter(ctx, q, q.budgetRequest())
}

// EnterPart is like Enter for a fragment of the query that ctx belongs to, whose description the budget keeps.
func (c *Controller) EnterPart(ctx context.Context, q Query) (context.Context, *Ticket, error) {
	req := q.budgetRequest()
	req.What = ""
	return c.enter(ctx, q, req)
}

func (c *Controller) enter(ctx context.Context, q Query, req budget.Request) (context.Context, *Ticket, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	ctx, queued := c.opts.Budget.Hold(ctx, req)
	defer queued.Close()
	q.ID = queued.ID()
	q.Since = c.opts.Clock.Now()
	t := &Ticket{controller: c, query: q, cancel: cancel}
	c.add(t)

	admitted, slot, err := c.opts.Budget.Admit(ctx, budget.Request{})
	if err != nil {
		c.remove(t)
		err = cmp.Or(interrupt.Err(ctx, interrupt.Queue), err)
		cancel(err)
		return ctx, nil, err
	}
	ctx, _ = budget.Part(admitted)
	// Other queries can share the slot, so this one counts its downloads separately.
	ctx = model.WithObjectReads(ctx, &model.ObjectReads{BeforeWait: model.ObjectReadsOf(ctx).Wait})
	t.ctx = ctx
	t.slot = slot
	t.started = c.opts.Clock.Now()
	c.mu.Lock()
	t.query.Running = true
	c.mu.Unlock()
	if c.opts.Tracker != nil {
		t.untrack = c.opts.Tracker.Track(t.query)
	}
	return ctx, t, nil
}

// Done returns the slot, cancels the context of the query and records its cost.
func (t *Ticket) Done(cost Cost, err error) {
	c := t.controller
	if t.untrack != nil {
		t.untrack()
	}
	t.slot.Close()
	c.remove(t)
	t.cancel(nil)
	now := c.opts.Clock.Now()
	c.top.add(&t.query, now, now.Sub(t.started), cost)
	if took := now.Sub(t.query.Since); c.opts.SlowQuery >= 0 && took >= c.opts.SlowQuery {
		t.logSlow(took, cost, err)
	}
}

func (t *Ticket) logSlow(took time.Duration, cost Cost, err error) {
	q := &t.query
	attrs := []slog.Attr{slog.String("query", q.Expr), slog.String("client", q.Client), slog.Duration("took", took),
		slog.Duration("waited", t.started.Sub(q.Since)), slog.String("kind", string(q.Source)),
		slog.Time("start", q.Start.UTC()), slog.Time("end", q.End.UTC()), slog.Duration("step", q.Step),
		slog.Int64("series", cost.Series), slog.Int64("samples", cost.Samples)}
	if q.Rule != "" {
		attrs = append(attrs, slog.String("rule", q.Rule))
	}
	if cost.Engine != "" {
		attrs = append(attrs, slog.String("engine", cost.Engine))
	}
	if cost.Objects.Requests > 0 {
		attrs = append(attrs, slog.Int64("object_requests", cost.Objects.Requests), slog.Int64("object_bytes", cost.Objects.Bytes))
	}
	if err != nil {
		attrs = append(attrs, slog.String("err", err.Error()))
	}
	t.controller.opts.Logger.LogAttrs(t.ctx, slog.LevelWarn, "slow query", attrs...)
}

func (c *Controller) add(t *Ticket) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.mu.active[t.query.ID] != nil {
		t.query.ID = rand.Uint64N(1 << 62)
	}
	c.mu.active[t.query.ID] = t
}

func (c *Controller) remove(t *Ticket) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.mu.active, t.query.ID)
}

// Active lists the running and queued queries, oldest first.
func (c *Controller) Active() []Query {
	list := []Query{}
	c.mu.Lock()
	for _, t := range c.mu.active {
		list = append(list, t.query)
	}
	c.mu.Unlock()
	slices.SortFunc(list, func(x, y Query) int { return cmp.Or(x.Since.Compare(y.Since), cmp.Compare(x.ID, y.ID)) })
	return list
}

// Kill cancels a query with a cause. It returns false if there is no such query, or if it is a fragment.
func (c *Controller) Kill(id uint64, cause error) bool {
	c.mu.Lock()
	t := c.mu.active[id]
	c.mu.Unlock()
	if t == nil || t.query.Source == SourceFragment {
		return false
	}
	t.cancel(cause)
	return true
}
