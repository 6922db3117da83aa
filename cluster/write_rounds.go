package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/rounds"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	maxProposals = 4096 // that are pending in one group
	opOverhead   = 16   // maximum bytes of framing per operation in an entry
)

// proposalQueue holds the proposals that wait for the Raft groups which this node leads.
type proposalQueue struct {
	order  sync.Mutex // keeps the queue in the order in which the fences admitted the proposals
	rounds *rounds.Queue[[]*proposal]
}

// submit queues the proposals of one message for the same round, or passes the reason for a rejection to
// proposal.done. It does not wait for the round.
func (q *proposalQueue) submit(proposals ...*proposal) {
	for i, err := range q.enqueue(proposals) {
		if err != nil {
			proposals[i].done(0, shard.Result{}, err)
		}
	}
}

// enqueue returns the error of each proposal that it has not queued.
func (q *proposalQueue) enqueue(proposals []*proposal) []error {
	w := &rounds.Write[[]*proposal]{}
	for _, p := range proposals {
		scanned, _ := shard.ScanWrite(p.op)
		w.Count(scanned.Samples, len(p.op))
		p.hasKeys = scanned.Keys > 0
	}
	errs := make([]error, len(proposals))
	var pending atomic.Int64
	q.order.Lock()
	defer q.order.Unlock()
	for i, p := range proposals {
		w.Urgent = w.Urgent || p.g.fence.isFirstLocked(p.stamp) // It may have waited for the election.
		errs[i] = p.g.accept(p)
		if errs[i] != nil {
			continue
		}
		w.Value = append(w.Value, p)
		pending.Add(1)
		done := p.done
		p.done = func(index uint64, r shard.Result, err error) {
			if pending.Add(-1) == 0 {
				q.rounds.Done(w)
			}
			done(index, r, err)
		}
	}
	if len(w.Value) > 0 {
		q.rounds.Add(w)
	}
	return errs
}

// run proposes the queued operations in rounds, until ctx ends. A round covers all groups, so that its writes share
// entries, messages and fsyncs.
func (q *proposalQueue) run(ctx context.Context) {
	for {
		r := &round{entries: map[*group]*entry{}}
		for _, w := range q.rounds.Next(ctx) {
			for _, p := range w.Value {
				r.add(p)
			}
		}
		if ctx.Err() != nil {
			r.fail(model.ErrUnavailable)
			return
		}
		r.propose()
	}
}

// round is a set of proposals that become one entry per group.
type round struct {
	entries map[*group]*entry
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
			p.done(0, shard.Result{}, errSuperseded)
			return true
		})
		if len(e.proposals) == 0 {
			delete(r.entries, g)
		}
	}
}

// propose gives Raft the entries.
func (r *round) propose() {
	r.rejectSuperseded()
	links := map[*rpc.Link]int{}
	for g := range r.entries {
		g.trans.CountLinks(links)
	}
	rpc.Expect(links)
	for g, e := range r.entries {
		if g.transferring.Load() {
			e.fail(raftError(raft.ErrLeadershipTransferInProgress))
			continue
		}

		// Raft keeps an entry in memory until it is committed, so it gets none that g.inFlight cannot track.
		if len(g.inFlight) == cap(g.inFlight) {
			e.fail(fmt.Errorf("%w: %s already has %d entries in flight", model.ErrOverloaded, g.name(), maxEntriesInFlight))
			continue
		}
		data := make([]byte, 0, e.size)
		for _, p := range e.proposals {
			data = g.join(data, p.op)
			p.op = nil
		}
		e.future = until(g, g.raft.Apply(data, applyWait))
		g.inFlight <- e         // no other goroutine sends
		if g.ctx.Err() != nil { // completeEntries may have ended
			g.completeRemainingEntries()
		}
	}
}
