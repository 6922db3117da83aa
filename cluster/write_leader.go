package cluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/raftlog"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// This file has the leader's side of a write. submit adds a proposal to the proposalQueue, which gives it to
// Raft as part of an entry. completeEntry reports the result.

// maxEntriesInFlight limits a group's proposed entries that wait for completeEntry.
const maxEntriesInFlight = 64

// proposal is one attempt to commit an operation. done is called exactly once.
type proposal struct {
	group uint64 // set by the sender
	g     *group // set by the leader
	stamp stamp
	op    []byte // the caller may reuse it once the proposal is superseded
	done  func(index uint64, r engine.Result, err error)

	superseded func() bool // true after a later attempt, or if the caller has stopped waiting; nil if forwarded
	origin     rpc.Origin  // the request that the operation belongs to, for tracing
	forwarded  bool        // by another node

	requiredKeys []int // sender: the series keys that must not be replaced with fingerprints; see resendError
	keepKeys     bool  // sender: no key may be replaced with a fingerprint; see engine.Op.Retry
	abbreviated  bool  // leader: the sender uses fingerprints
	writers      int   // leader: the group's pending proposals when this one was queued, including itself
}

// forwardedProposal returns a proposal for an operation that another node has forwarded.
func forwardedProposal(s stamp, op []byte, respond func([]byte, error)) *proposal {
	return &proposal{stamp: s, op: op, forwarded: true, done: func(index uint64, r engine.Result, err error) {
		if err != nil {
			respond(nil, err)
			return
		}
		respond(wire.PutOutcome(nil, index, &r), nil)
	}}
}

// submit queues a single proposal; see proposalQueue.submit.
func (g *group) submit(p *proposal) {
	p.g = g
	g.node.queue.submit(p)
}

// enqueue queues a proposal if this node is the leader, the operation is within the limits, and no later
// attempt has superseded it. The lock keeps the queue in the order in which the fence admitted the proposals.
func (g *group) enqueue(p *proposal) error {
	if !g.leads() {
		return wire.ErrNotLeader
	}
	if err := g.admit(p); err != nil {
		return err
	}
	g.fence.Lock()
	defer g.fence.Unlock()
	if !g.fence.admitLocked(p.stamp, g.raft.CurrentTerm()) {
		return errSuperseded
	}
	if err := g.reserve(p); err != nil {
		return err
	}
	select {
	case g.node.queue.proposals <- p:
		return nil
	default:
		return fmt.Errorf("%w: %d writes are already queued", model.ErrOverloaded, maxProposals)
	}
}

// reserve counts the bytes of a proposal until it is done, which can be long after its sender has stopped waiting.
// Each group may use its even part of the node's limit in any case, so that a stuck group cannot starve the others.
func (g *group) reserve(p *proposal) error {
	n, size, done := g.node, int64(len(p.op)), p.done
	limit := n.opts.MemoryBytes / 9 * 2
	if n.pendingBytes.Load() >= limit && g.pendingBytes.Load()*int64(len(n.groups.running())) >= limit {
		return fmt.Errorf("%w: more than %d bytes of writes are waiting to be committed", model.ErrOverloaded, limit)
	}
	n.pendingBytes.Add(size)
	g.pendingBytes.Add(size)
	p.writers = int(g.pendingOps.Add(1))
	p.done = func(index uint64, r engine.Result, err error) {
		n.pendingBytes.Add(-size)
		g.pendingBytes.Add(-size)
		g.pendingOps.Add(-1)
		done(index, r, err)
	}
	return nil
}

// entry is a Raft log entry that combines proposals of one group.
type entry struct {
	proposals []*proposal
	size      int // upper bound of the encoded size, in bytes
	writers   int // the maximum of proposal.writers
	proposed  time.Time
	future    raft.ApplyFuture
	completed func() // called after every proposal has received its result
}

// completeEntries completes the entries in flight in log order, until the replica stops.
func (g *group) completeEntries() {
	defer g.completeRemainingEntries()
	for {
		select {
		case e := <-g.inFlight:
			g.completeEntry(e)
		case <-g.ctx.Done():
			return
		}
	}
}

// completeRemainingEntries completes the entries that are still in flight after the replica has stopped.
func (g *group) completeRemainingEntries() {
	for {
		select {
		case e := <-g.inFlight:
			g.completeEntry(e)
		default:
			return
		}
	}
}

// completeEntry waits until an entry is committed and applied locally, and passes each proposal its result.
func (g *group) completeEntry(e *entry) {
	defer e.completed()
	if err := e.future.Error(); err != nil {
		e.fail(raftError(err))
		return
	}
	a, ok := e.future.Response().(applied)
	if !ok || a.err != nil {
		e.fail(errors.Join(model.ErrFailed, a.err))
		return
	}
	g.commitTime.Store(int64(time.Since(e.proposed)))
	results, _ := a.result.([]engine.Result)
	for i, p := range e.proposals {
		var r engine.Result
		if i < len(results) {
			r = results[i]
		}
		p.done(e.future.Index(), r, nil)
	}
	g.node.announcements.add(g, raftlog.Position{Term: a.term, Index: e.future.Index()})
}

func (e *entry) fail(err error) {
	for _, p := range e.proposals {
		p.done(0, engine.Result{}, err)
	}
}
