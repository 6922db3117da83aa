package budget

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// The kinds of slots.
const (
	localSlot = iota
	objectSlot
	slotKinds
)

// objectQueuePerSlot limits the reads that wait for an object slot, because they keep their memory.
const objectQueuePerSlot = 3

// pool is the slots of one class and kind. It is guarded by Budget.mu.
type pool struct {
	running int
	queue   []*ticket // in order of arrival; a restarted read keeps its place
}

// ticket is a slot, or a place in the queue for one. It is guarded by Budget.mu.
type ticket struct {
	account *account
	kind    int
	running bool
	err     error
	decided chan struct{} // closed when it leaves the queue
}

// acquireSlot returns a context that moves the read to an object slot when it waits for the object store.
func (r *Read) acquireSlot(ctx context.Context) (context.Context, error) {
	b := r.account.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	for p := r.parent; p != nil; p = p.parent {
		if p.slot != nil {
			return ctx, nil
		}
	}
	if err := r.pauseAdmission(); err != nil {
		return ctx, err
	}
	r.objects.BeforeWait = r.moveToObjectSlot
	return model.WithObjectReads(ctx, &r.objects), r.awaitSlot(ctx, localSlot)
}

func (r *Read) moveToObjectSlot(ctx context.Context) error {
	r.moving.Do(func() {
		b := r.account.budget
		b.mu.Lock()
		defer b.mu.Unlock()
		if r.slot == nil {
			return
		}
		r.releaseSlot()
		if err := r.awaitSlot(ctx, objectSlot); err != nil {
			r.moveErr = fmt.Errorf("waiting for other queries that use the object store: %w", err)
		}
	})
	return r.moveErr
}

// awaitSlot unlocks Budget.mu while it waits. It and the following methods require that lock.
func (r *Read) awaitSlot(ctx context.Context, kind int) error {
	a, b := r.account, r.account.budget
	t := &ticket{account: a, kind: kind, decided: make(chan struct{})}
	r.slot, a.state = t, Queued
	p := &b.pools[a.Class][kind]
	at := len(p.queue)
	for (a.restarted || a.repeatsTrial) && at > 0 && p.queue[at-1].account.id > a.id {
		at--
	}
	p.queue = slices.Insert(p.queue, at, t)
	a.client.queued[kind]++
	b.dispatch(p)
	b.trimQueue(p, t)
	if !t.running && t.err == nil {
		b.mu.Unlock()
		select {
		case <-t.decided:
		case <-ctx.Done():
		}
		b.mu.Lock()
	}
	if !t.running && t.err == nil {
		if p.dequeue(t, context.Cause(ctx)); errors.Is(t.err, context.DeadlineExceeded) {
			b.failures.QueueTimeout++
		}
	}
	if a.onTrial {
		go b.watchTrial(a, ctx.Done())
	}
	return t.err
}

func (r *Read) releaseSlot() {
	t, b := r.slot, r.account.budget
	if t == nil {
		return
	}
	r.slot, r.account.state = nil, Holding
	p := &b.pools[r.account.Class][t.kind]
	if t.running {
		p.running--
		r.account.client.running[t.kind]--
		r.account.setTrial(false)
		b.dispatch(p)
	} else if t.err == nil {
		p.dequeue(t, context.Canceled)
	}
}

// dequeue removes a ticket from the queue. It gets a slot if err is nil.
func (p *pool) dequeue(t *ticket, err error) {
	i := slices.Index(p.queue, t)
	p.queue = slices.Delete(p.queue, i, i+1)
	t.account.client.queued[t.kind]--
	if t.err, t.running = err, err == nil; t.running {
		p.running++
		t.account.client.running[t.kind]++
		t.account.state = Running
	}
	close(t.decided)
}

// trimQueue rejects the newest read of the client with the most queued reads, if the queue is too long.
func (b *Budget) trimQueue(p *pool, added *ticket) {
	limit := b.opts.Queued
	if added.kind == objectSlot {
		limit = objectQueuePerSlot * b.opts.Slots
	}
	if len(p.queue) <= limit || added.account.Class == Rule {
		return
	}
	last := p.queue[0]
	for _, t := range p.queue {
		if t.account.client.queued[t.kind] >= last.account.client.queued[t.kind] {
			last = t
		}
	}
	b.failures.QueueFull++
	p.dequeue(last, fmt.Errorf("%w: %w", model.ErrOverloaded, &model.LimitError{What: "concurrent queries",
		Limit: int64(b.opts.Slots), Flag: "query-max-concurrent", Whose: "server", Remedy: "retry later"}))
}

func (b *Budget) dispatchAll() {
	for class := range b.pools {
		b.dispatch(&b.pools[class][localSlot])
	}
}

// dispatch gives free slots to the clients with the fewest running reads, in turn.
func (b *Budget) dispatch(p *pool) {
	for p.running < b.opts.Slots {
		var next *ticket
		for _, t := range p.queue {
			if b.mayStart(p, t) && (next == nil || t.precedes(next)) {
				next = t
			}
		}
		if next == nil {
			next = b.nextTrial(p)
			if next == nil {
				return
			}
			next.account.setTrial(true)
		}
		if next.account.restarted {
			b.contending[next.account] = struct{}{}
		}
		b.turns++
		next.account.client.lastTurn = b.turns
		p.dequeue(next, nil)
	}
}

// mayStart reports whether a ticket can have a free slot without a trial.
func (b *Budget) mayStart(p *pool, t *ticket) bool {
	if t.kind == localSlot && t.account.restarted {
		return b.mayRestart(t.account)
	}
	return b.mayRun(t.account.client, t.kind, p.running)
}

// mayRun reports whether a client can run another read while so many slots are in use. The reads of a client
// that is short of memory stay in the queue, where they need none, until its running reads have finished.
func (b *Budget) mayRun(c *client, kind, slotsInUse int) bool {
	running, short := c.running[kind], false
	if kind == localSlot {
		running -= c.trials
		short = c.starved > 0 || c.restarted > 0 || c.bytes > b.clientLimit()/4*3
	}
	return running == 0 || !short && slotsInUse < b.opts.Slots-b.opts.Slots/10
}

func (t *ticket) precedes(other *ticket) bool {
	c, o := t.account.client, other.account.client
	if c.running[t.kind] != o.running[t.kind] {
		return c.running[t.kind] < o.running[t.kind]
	}
	return c.lastTurn < o.lastTurn
}
