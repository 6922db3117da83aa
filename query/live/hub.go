package live

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Hub evaluates live queries. Subscriptions with the same query and step share one evaluation. It
// is safe for concurrent use.
type Hub struct {
	*hubState
	requiresScope bool // see query.Options.RequireScope
}

// hubState is the part of a Hub that it shares with the result of Unrestricted.
type hubState struct {
	opts   *Options
	feeder model.Feeder
	reader model.Reader
	engine *query.Engine
	sched  *scheduler
	ctx    context.Context // ends with Close
	stop   context.CancelFunc

	bytes atomic.Int64 // charged to the budget by all evaluations

	mu struct {
		sync.Mutex
		evals  map[evalKey]*evaluation
		owners map[string]*owner
		closed bool
	}
}

// evalKey tells evaluations apart.
type evalKey struct {
	query     string // normalised
	step      int64  // milliseconds
	samples   bool
	scope     string // see scope.Scope.String
	allowance query.Allowance
}

// New returns a hub. f, r and q must all read the same storage. It sets the defaults in the options
// in place.
func New(f model.Feeder, r model.Reader, q *query.Engine, o *Options) (*Hub, error) {
	if f == nil || r == nil || q == nil {
		return nil, ErrNil
	}
	o = o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	if label := r.Placement().PairLabel; label != "" && !q.Options().KeepReplicas {
		o.ReplicaLabel = cmp.Or(o.ReplicaLabel, label) // as query.New does
		r = query.NewPairReader(r, o.ReplicaLabel)
	}
	h := &Hub{requiresScope: q.Options().RequireScope}
	h.hubState = &hubState{opts: o, feeder: f, reader: query.Metered(query.Scoped(r)), engine: q}
	h.ctx, h.stop = context.WithCancel(context.Background())
	h.mu.evals, h.mu.owners = map[evalKey]*evaluation{}, map[string]*owner{}
	h.sched = newScheduler(h.ctx, o.Clock, [classes]int{light: o.Workers, heavy: o.QueryWorkers})
	return h, nil
}

// Unrestricted returns the same hub for the program that embeds a server: a context without a scope reads all series.
// See query.Engine.Unrestricted.
//
// Server only.
func (h *Hub) Unrestricted() *Hub { return &Hub{hubState: h.hubState} }

// Close ends all subscriptions with ErrClosed and waits for the hub's goroutines. It is idempotent.
func (h *Hub) Close() error {
	h.mu.Lock()
	h.mu.closed = true
	evals := h.mu.evals
	h.mu.evals = map[evalKey]*evaluation{}
	h.mu.Unlock()
	h.stop()
	h.sched.wait()
	for _, e := range evals {
		e.end(ErrClosed)
		e.release()
	}
	return nil
}

// Subscribe starts a subscription, which the caller must close. ctx applies only to the call, not
// to the subscription, except that the subscription keeps its scope (see package scope).
// An invalid request fails with a *query.Error of kind BadData. If a limit is
// exceeded, the error wraps *model.LimitError, and also model.ErrOverloaded if a retry may succeed.
func (h *Hub) Subscribe(ctx context.Context, req Request) (*Subscription, error) {
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	// Without this check, a caller that has lost its scope would share the evaluation of an unrestricted one.
	if err := scope.Check(ctx); err != nil && h.requiresScope {
		return nil, kindOf(err)
	}
	if req.Step == 0 {
		req.Step = h.opts.Step
	}
	if err := h.check(&req); err != nil {
		return nil, err
	}
	p, err := h.planCharged(ctx, &req)
	if err != nil {
		return nil, err
	}
	p.scope = scope.Of(ctx)
	p.bytes += query.ParsedBytes(p.scope.String())
	key := evalKey{query: p.text, scope: p.scope.String(), samples: req.Samples, step: req.Step.Milliseconds(), allowance: req.Allowance}
	if req.Samples {
		key.step = 0
	}
	s, err := h.attach(key, p, &req)
	if err != nil {
		return nil, err
	}
	select {
	case <-s.e.ready:
		err = s.e.failure()
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-h.ctx.Done():
		err = ErrClosed
	}
	if err != nil {
		s.Close()
		return nil, kindOf(err)
	}
	if req.Samples && req.After == 0 && req.Backfill == 0 {
		s.since = h.opts.Clock.Now().UnixMilli() // from when on the feed was there for certain
	}
	return s, nil
}

// attach adds a subscription to its evaluation, which it makes if there is none.
func (h *Hub) attach(key evalKey, p *plan, req *Request) (*Subscription, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.closed {
		return nil, ErrClosed
	}
	e := h.mu.evals[key]
	if e == nil {
		if len(h.mu.evals) >= h.opts.MaxQueries {
			return nil, full("live queries", h.opts.MaxQueries, "live-max-queries")
		}
		name := cmp.Or(req.Client, "live")
		o := cmp.Or(h.mu.owners[name], &owner{name: name})
		if req.Limited && o.queries >= h.opts.MaxQueries-len(h.mu.evals) {
			return nil, full("live queries for this user or token", o.queries, "live-max-queries")
		}
		e = newEvaluation(h, key, p, o)
		if err := e.charge(); err != nil {
			e.closeAccount()
			return nil, kindOf(err)
		}
		o.queries++
		h.mu.evals[key], h.mu.owners[name] = e, o
	}
	return e.subscribe(req)
}

func (h *Hub) check(req *Request) error {
	switch {
	case req.Samples:
	case req.Step < h.opts.MinStep:
		return badData("step %s is too short; the minimum is %s", req.Step, h.opts.MinStep)
	case req.Step%time.Millisecond != 0:
		return badData("step %s must be a whole number of milliseconds", req.Step)
	}
	switch {
	case req.Backfill < 0:
		return badData("backfill must not be negative")
	case req.MaxSeries < 0:
		return badData("the series limit must not be negative")
	case req.After < 0 || req.After > maxTime:
		return badData("the resume timestamp (after) is out of range")
	}
	return nil
}

// maxTime bounds times, so that arithmetic on them can't overflow: the year 9999.
const maxTime = 253_402_300_799_999

// Stats are the statistics of a hub.
type Stats struct {
	Queries     int // distinct evaluations
	Incremental int // evaluations that are incremental
	Subscribers int
}

// Stats returns the current statistics.
func (h *Hub) Stats() (s Stats) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.mu.evals {
		s.Queries++
		s.Subscribers += e.subscribers()
		if e.mode() == ModeIncremental {
			s.Incremental++
		}
	}
	return s
}

// remove forgets an evaluation, and reports whether it did. Unless force is set, it keeps one that has
// subscribers.
func (h *Hub) remove(e *evaluation, force bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.evals[e.key] != e || !force && e.subscribers() > 0 {
		return false
	}
	delete(h.mu.evals, e.key)
	if e.owner.queries--; e.owner.queries == 0 {
		delete(h.mu.owners, e.owner.name)
	}
	return true
}

// kindOf types an error as package query does.
func kindOf(err error) error {
	var typed *query.Error
	if err == nil || errors.As(err, &typed) {
		return err
	}
	return &query.Error{Kind: query.KindOf(err), Err: err}
}
