package cluster

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard"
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
	op    []byte
	parts mergedOp // sender: replaces op until encode
	done  func(index uint64, r shard.Result, err error)

	superseded func() bool // true after a later attempt, or if the caller has stopped waiting; nil if forwarded
	origin     rpc.Origin  // the request that the operation belongs to, for tracing
	forwarded  bool        // by another node

	requiredKeys []int // sender: the series keys that must not be replaced with fingerprints; see resendError
	abbreviated  bool  // leader: the sender uses fingerprints
	hasKeys      bool  // leader: op identifies some series by their labels

	sentTerm atomic.Uint64 // sender: stamp.term, or 0 while the leader is looked up
}

// encode sets op, if the proposal still consists of parts.
func (p *proposal) encode() {
	if p.parts != nil {
		p.op = p.parts.encode()
		p.parts = nil
	}
}

// setTerm addresses a proposal to the leader of a term.
func (p *proposal) setTerm(term uint64) {
	p.stamp.term = term
	p.sentTerm.Store(term)
}

// forwardedProposal returns a proposal for an operation that another node has forwarded.
func forwardedProposal(s stamp, op []byte, respond func([]byte, error)) *proposal {
	return &proposal{stamp: s, op: op, forwarded: true, done: func(index uint64, r shard.Result, err error) {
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

// accept reserves the memory for a proposal if this node is the leader, the operation is within the limits, and no later
// attempt has superseded it. The caller must hold proposalQueue.order.
func (g *group) accept(p *proposal) error {
	if !g.leads() {
		return wire.ErrNotLeader
	}
	if err := g.admit(p); err != nil {
		return err
	}
	if !g.fence.admitLocked(p.stamp, g.raft.CurrentTerm()) {
		return errSuperseded
	}
	return g.reserve(p)
}

// reserve counts the bytes of a proposal until it is done, which can be long after its sender has stopped waiting.
// Each group may use its even part of the node's limit in any case, so that a stuck group cannot starve the others.
// In the worst case, the pending writes therefore use twice the limit. The sender retries a rejected one until its
// commit timeout.
func (g *group) reserve(p *proposal) error {
	if g.pendingOps.Load() >= maxProposals {
		return fmt.Errorf("%w: %d writes are already queued", model.ErrOverloaded, maxProposals)
	}
	n := g.node
	size := int64(len(p.op))
	done := p.done
	limit := n.opts.MemoryBytes / 9 * 2
	if n.pendingBytes.Load() >= limit && g.pendingBytes.Load()*int64(len(n.groups.running())) >= limit {
		return fmt.Errorf("%w: more than %d bytes of writes are waiting to be committed", model.ErrOverloaded, limit)
	}
	n.pendingBytes.Add(size)
	g.pendingBytes.Add(size)
	g.pendingOps.Add(1)
	p.done = func(index uint64, r shard.Result, err error) {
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
	future    raft.ApplyFuture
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
	if err := e.future.Error(); err != nil {
		e.fail(raftError(err))
		return
	}
	a, ok := e.future.Response().(applied)
	if !ok || a.err != nil {
		e.fail(errors.Join(model.ErrFailed, a.err))
		return
	}
	results, _ := a.result.([]shard.Result)
	for i, p := range e.proposals {
		var r shard.Result
		if i < len(results) {
			r = results[i]
		}
		p.done(e.future.Index(), r, nil)
	}
	g.node.announcements.add(g, raftlog.Position{Term: a.term, Index: e.future.Index()})
}

func (e *entry) fail(err error) {
	for _, p := range e.proposals {
		p.done(0, shard.Result{}, err)
	}
}
