package cluster

import (
	"context"
	"sync/atomic"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard"
)

// This file has both sides of rpc.KindWrites, which carries the operations of one round for all groups that a node leads.

// maxBatchBytes limits the operations in one message, so that it does not delay heartbeats. A larger operation is
// sent individually.
const maxBatchBytes = 1 << 20

// resendError means that a leader has not proposed an operation, and that the sender must repeat it immediately.
type resendError struct {
	keys []int // the positions of the series keys that the leader requires; see fingerprint.Table.Resolve
}

func (*resendError) Error() string { return "the leader requested the write again" }

// sendBatches sends proposals of one sender to a leader. It encodes them before it returns.
func (f *forwarder) sendBatches(leader string, proposals ...*proposal) {
	l := f.leaders.peers.Link(leader)
	hasher := f.hashers.current(leader, wire.ProtocolOf(l).Secret)
	buf := f.buffers.get()
	defer f.buffers.put(buf)
	writes := make([]wire.Write, 0, len(proposals))
	size := 0
	for i, p := range proposals {
		w := wire.Write{Group: p.group, Term: p.stamp.term, Number: p.stamp.number}
		switch {
		case p.parts == nil:
			w.Op = p.op
		case hasher != nil && f.abbreviates(p.parts[0]):
			w.Op = p.parts.abbreviate(buf, hasher, p.requiredKeys)
			w.Abbreviated = true
		default:
			w.Op = p.parts.encodeIn(buf)
		}
		writes = append(writes, w)
		size += len(w.Op)
		if size >= maxBatchBytes || i == len(proposals)-1 {
			f.sendBatch(l, proposals[i+1-len(writes):i+1], writes)
			buf.reset()
			writes = writes[:0]
			size = 0
		}
	}
}

// sendBatch sends one message, and passes each proposal its result.
func (f *forwarder) sendBatch(l *rpc.Link, proposals []*proposal, writes []wire.Write) {
	first := proposals[0]
	request := wire.PutWrites(nil, first.stamp.life, writes, wire.ProtocolOf(l))
	m := &rpc.Message{Kind: rpc.KindWrites, Group: wire.MetaGroup, Data: request}
	end := l.Trace(first.origin, m)
	l.Send(m, nil, func(b []byte, err error) {
		var results []wire.WriteResult
		if err == nil {
			results, err = decodeWriteResults(b, len(proposals))
		}
		failure := err
		for i, p := range proposals {
			if err != nil {
				f.fail(p, err)
			} else if err := f.deliver(p, &results[i]); err != nil {
				failure = err
			}
		}
		end(failure)
	})
}

func decodeWriteResults(b []byte, want int) ([]wire.WriteResult, error) {
	d := wire.Decode(b)
	results := d.WriteResults()
	if len(results) != want {
		return nil, rpc.ErrMessage
	}
	return results, d.End()
}

// deliver passes a proposal its result, and returns the error if it has failed.
func (f *forwarder) deliver(p *proposal, r *wire.WriteResult) error {
	switch r.Status {
	case wire.WriteApplied:
		p.done(r.Index, r.Result, nil)
	case wire.WriteResend:
		p.done(0, shard.Result{}, &resendError{keys: r.Unknown})
	case wire.WriteFailed:
		err := rpc.PeerError(answeredErrors, r.ErrorCode, r.ErrorText)
		f.fail(p, err)
		return err
	}
	return nil
}

// handleWrites proposes the operations of a batch, and responds when all have a result. It does not block.
//
// If an operation is addressed to the wrong leader or has unknown fingerprints, none is proposed. The sender then
// learns of it without waiting for the others to commit, and its next attempt can still join the same round.
func (n *Node) handleWrites(ctx context.Context, data []byte, respond func([]byte, error)) {
	d := wire.Decode(data)
	life, writes, acceptsIrregular := d.Writes()
	if d.End() != nil || len(writes) == 0 {
		respond(nil, rpc.ErrMessage)
		return
	}
	r := &batchResponse{ctx: ctx, results: make([]wire.WriteResult, len(writes)), respond: respond, acceptsIrregular: acceptsIrregular}
	proposals := make([]*proposal, len(writes))
	accepted := true
	for i := range writes {
		w := &writes[i]
		g, unknown, err := n.resolveWrite(w)
		r.results[i].Unknown = unknown
		if err != nil {
			r.setError(i, err)
		}
		accepted = accepted && err == nil && len(unknown) == 0
		proposals[i] = &proposal{g: g, stamp: stamp{term: w.Term, life: life, number: w.Number}, op: w.Op, forwarded: true, abbreviated: w.Abbreviated,
			done: func(index uint64, result shard.Result, err error) { r.complete(i, index, result, err) }}
	}
	if !accepted {
		r.send()
		return
	}
	r.pending.Store(int64(len(writes)))
	n.queue.submit(proposals...)
}

// resolveWrite returns the group of a write, and replaces its fingerprints with series numbers unless some are unknown.
func (n *Node) resolveWrite(w *wire.Write) (_ *group, unknown []int, _ error) {
	g := n.groups.get(w.Group)
	switch {
	case g == nil:
		return nil, nil, wire.ErrNoReplica
	case !g.leads():
		return nil, nil, wire.ErrNotLeader
	case w.Term != g.raft.CurrentTerm():
		return nil, nil, errSuperseded
	case !w.Abbreviated:
		return g, nil, nil
	}
	op, unknown, ok := g.fingerprints.Resolve(w.Term, w.Op)
	if !ok {
		return nil, nil, rpc.ErrMessage
	}
	w.Op = op
	return g, unknown, nil
}

// batchResponse collects the results of a batch. Each result is set by one goroutine.
type batchResponse struct {
	ctx     context.Context // ends with the node
	results []wire.WriteResult
	pending atomic.Int64
	respond func([]byte, error)

	acceptsIrregular bool // the sender can decode the irregular series of a result
}

func (r *batchResponse) setError(i int, err error) {
	r.results[i] = wire.WriteResult{Status: wire.WriteFailed, ErrorCode: rpc.ErrorCode(answeredErrors, err.Error()), ErrorText: err.Error()}
}

// complete sets the result of a proposed operation, and responds if it was the last one.
func (r *batchResponse) complete(i int, index uint64, result shard.Result, err error) {
	if !r.acceptsIrregular {
		result.Irregular = nil
	}

	if err != nil {
		r.setError(i, err)
	} else {
		r.results[i] = wire.WriteResult{Status: wire.WriteApplied, Index: index, Result: result}
	}
	if r.pending.Add(-1) == 0 {
		r.send()
	}
}

// send responds. The errors of a node that is shutting down are withheld, so that the sender tries the next leader.
func (r *batchResponse) send() {
	for i := range r.results {
		if r.results[i].Status == wire.WriteFailed && r.ctx.Err() != nil {
			r.respond(nil, rpc.ErrDown)
			return
		}
	}
	r.respond(wire.PutWriteResults(nil, r.results), nil)
}
