package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	maxProposals = 4096    // capacity of the proposalQueue
	maxEntry     = 4 << 20 // bytes of operations joined into one entry
	opOverhead   = 16      // maximum bytes of framing per operation in an entry
)

// proposalQueue holds the proposals that wait for the Raft groups which this node leads.
type proposalQueue struct {
	proposals  chan *proposal
	wake       chan struct{} // capacity 1
	submitting atomic.Int64  // calls of submit in progress
}

func newProposalQueue() *proposalQueue {
	return &proposalQueue{proposals: make(chan *proposal, maxProposals), wake: make(chan struct{}, 1)}
}

// submit queues the proposals of one request for the same round, or passes the reason for a rejection to
// proposal.done. It does not block.
func (q *proposalQueue) submit(proposals ...*proposal) {
	q.submitting.Add(1)
	for _, p := range proposals {
		if err := p.g.enqueue(p); err != nil {
			p.done(0, engine.Result{}, err)
		}
	}
	q.submitting.Add(-1)
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// run proposes the queued operations in rounds, until ctx ends. A round covers all groups, and the next one starts
// when it has completed, so the writes that arrive meanwhile share entries, messages and fsyncs. A stuck group
// delays the others by at most roundWait, unless translate has to wait for the lock of its shard.
func (q *proposalQueue) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		r := q.gather(ctx, timer)
		if r == nil {
			return
		}
		completed := r.propose()
		timer.Reset(roundWait)
		select {
		case <-completed:
			timer.Stop()
		case <-timer.C:
		case <-ctx.Done():
			return
		}
	}
}

// gather returns the next round when it is due, or nil when ctx ends.
func (q *proposalQueue) gather(ctx context.Context, timer *time.Timer) *round {
	r := &round{entries: map[*group]*entry{}}
	var began, lastArrival time.Time
	for {
		before := r.proposals
		q.fill(r)
		if len(r.entries) > 0 {
			now := time.Now()
			if began.IsZero() {
				began = now
			}
			if r.proposals > before {
				lastArrival = now
			}
			// A pause means that the other writers are not coming, as under light or irregular load.
			wait := min(r.pace(now)-now.Sub(began), writerWait-now.Sub(lastArrival))
			if wait <= 0 {
				q.finishRequests(r, timer)
				return r
			}
			timer.Reset(wait)
		}
		select {
		case <-q.wake:
		case <-timer.C:
		case <-ctx.Done():
			r.fail(model.ErrUnavailable)
			return nil
		}
	}
}

// finishRequests adds the rest of the requests that are being submitted to a round. A request that spans two rounds
// would keep its writer out of the next one.
func (q *proposalQueue) finishRequests(r *round, timer *time.Timer) {
	timer.Reset(submitWait)
	defer timer.Stop()
	for expired := false; !expired && q.submitting.Load() > 0; {
		select {
		case <-q.wake:
		case <-timer.C:
			expired = true
		}
	}
	q.fill(r)
}

// fill moves queued proposals to a round until it is full.
func (q *proposalQueue) fill(r *round) {
	for !r.full {
		select {
		case p := <-q.proposals:
			r.add(p)
		default:
			return
		}
	}
}

// round is a set of proposals that become one entry per group.
type round struct {
	entries   map[*group]*entry
	proposals int
	full      bool
}

func (r *round) add(p *proposal) {
	p.g.translate(p)
	p.g.completeStarts(p)
	e := r.entries[p.g]
	if e == nil {
		e = &entry{}
		r.entries[p.g] = e
	}
	e.proposals = append(e.proposals, p)
	e.size += len(p.op) + opOverhead
	e.writers = max(e.writers, p.writers)
	r.proposals++
	r.full = e.size >= maxEntry || r.proposals >= maxProposals
}

func (r *round) fail(err error) {
	for _, e := range r.entries {
		e.fail(err)
	}
}

// rejectSuperseded removes the proposals of earlier terms.
func (r *round) rejectSuperseded() {
	for g, e := range r.entries {
		term := g.raft.CurrentTerm()
		e.proposals = slices.DeleteFunc(e.proposals, func(p *proposal) bool {
			if p.stamp.term == term {
				return false
			}
			p.done(0, engine.Result{}, errSuperseded)
			return true
		})
		if len(e.proposals) == 0 {
			delete(r.entries, g)
		}
	}
}

// propose gives Raft the entries. The channel is closed when all of them have completed.
func (r *round) propose() <-chan struct{} {
	r.rejectSuperseded()
	completed := make(chan struct{})
	if len(r.entries) == 0 {
		close(completed)
		return completed
	}
	var pending atomic.Int64
	pending.Store(int64(len(r.entries)))
	completeOne := func() {
		if pending.Add(-1) == 0 {
			close(completed)
		}
	}
	links := map[*rpc.Link]int{}
	for g := range r.entries {
		g.trans.CountLinks(links)
	}
	rpc.Expect(links)
	now := time.Now()
	for g, e := range r.entries {
		g.writers.observe(e.writers, now)
		// Raft keeps an entry in memory until it is committed, so it gets none that g.inFlight cannot track.
		if len(g.inFlight) == cap(g.inFlight) {
			e.fail(fmt.Errorf("%w: %s already has %d entries in flight", model.ErrOverloaded, g.name(), maxEntriesInFlight))
			completeOne()
			continue
		}
		data := make([]byte, 0, e.size)
		for _, p := range e.proposals {
			data, p.op = g.join(data, p.op), nil
		}
		e.completed = completeOne
		e.proposed = now
		e.future = until(g, g.raft.Apply(data, roundWait))
		g.inFlight <- e         // no other goroutine sends
		if g.ctx.Err() != nil { // completeEntries may have ended
			g.completeRemainingEntries()
		}
	}
	return completed
}
