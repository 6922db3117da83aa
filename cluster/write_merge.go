package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/rounds"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// This file merges the concurrent calls of Commit on one node, and gives each its own result.

// request is a call of Commit.
type request struct {
	ctx     context.Context
	write   rounds.Write[*request]
	parts   []part
	pending int         // parts without a result; only the commit of its round uses it
	result  chan error  // capacity 1
	failed  atomic.Bool // its operations must not be sent again
}

// part is a copy of one operation of a request.
type part struct {
	engine.Op
	request *request
	scanned shard.ScannedWrite // zero unless it is a valid write

	hasher      *leaderHasher // of abbreviated, or nil
	abbreviated shard.ScannedWrite
}

// Commit implements engine.Committer. It sends each operation to its shard's leader, and waits until all are applied.
func (n *Node) Commit(ctx context.Context, ops []engine.Op) error {
	if len(ops) == 0 {
		return nil
	}
	groups := make([]uint64, len(ops))
	for i := range ops {
		groups[i] = uint64(ops[i].Shard)
	}
	ctx, cancel := n.liveness.WithQuorum(ctx, n.opts.CommitTimeout, groups)
	defer cancel()
	r := newRequest(ctx, ops)
	fingerprints := n.forwarder.buffers.get()
	n.forwarder.prepare(r, fingerprints)
	n.requests.Add(&r.write)
	defer n.requests.Done(&r.write)
	if err := r.wait(n.ctx); err != nil {
		r.failed.Store(true)
		n.numbers.raise() // Later writes from this node supersede the attempts that are still on their way.
		return err
	}
	n.forwarder.buffers.put(fingerprints) // After an error, an attempt can still read it.
	for i := range ops {
		ops[i] = r.parts[i].Op
	}
	return nil
}

func newRequest(ctx context.Context, ops []engine.Op) *request {
	r := &request{ctx: ctx, parts: make([]part, len(ops)), pending: len(ops), result: make(chan error, 1)}
	r.write.Value = r
	for i, op := range ops {
		scanned, _ := shard.ScanWrite(op.Bytes)
		r.parts[i] = part{Op: op, request: r, scanned: scanned}
		r.write.Count(scanned.Samples, len(op.Bytes))
	}
	return r
}

func (r *request) wait(node context.Context) error {
	select {
	case err := <-r.result:
		return err
	case <-node.Done():
		return model.ErrClosed
	case <-r.ctx.Done():
		if errors.Is(context.Cause(r.ctx), peers.ErrNoQuorum) {
			return peers.ErrNoQuorum
		}
		return fmt.Errorf("%w: the write was not confirmed in time", model.ErrUnavailable)
	}
}

// respond ends the request, unless it already has an error.
func (r *request) respond(err error) {
	select {
	case r.result <- err:
	default:
	}
}

// commitRounds commits the requests of each round together, until the node closes.
func (n *Node) commitRounds() {
	for {
		writes := n.requests.Next(n.ctx)
		if n.ctx.Err() != nil {
			return
		}
		n.wg.Go(func() { newCommit(n, writes).run() })
	}
}

// mergedOp is an operation that consists of the parts of one or more requests for the same shard.
type mergedOp []*part

// mergeRequests combines the parts of a round. A shard has several operations if some parts cannot be merged.
func mergeRequests(writes []*rounds.Write[*request]) (ops []mergedOp) {
	byShard := make(map[int][]int, len(writes[0].Value.parts)) // indexes in ops
	for _, w := range writes {
		for i := range w.Value.parts {
			p := &w.Value.parts[i]
			candidates := byShard[p.Shard]
			if k := slices.IndexFunc(candidates, func(op int) bool { return ops[op].accepts(p) }); k >= 0 {
				ops[candidates[k]] = append(ops[candidates[k]], p)
				continue
			}
			byShard[p.Shard] = append(candidates, len(ops))
			ops = append(ops, mergedOp{p})
		}
	}
	return ops
}

// accepts reports whether a part can be added. A large one remains separate, so that only its request fails if it exceeds a limit.
func (m mergedOp) accepts(p *part) bool {
	return p.Retry == m[0].Retry && max(len(p.Bytes), len(m[0].Bytes)) < maxBatchBytes && m[0].scanned.MergesWith(&p.scanned)
}

// withoutFailed omits the parts of the requests that have ended.
func (m mergedOp) withoutFailed() mergedOp {
	failed := func(p *part) bool { return p.request.failed.Load() }
	if !slices.ContainsFunc(m, failed) {
		return m
	}
	return slices.DeleteFunc(slices.Clone(m), failed)
}

// encode returns the operation in a new buffer.
func (m mergedOp) encode() []byte {
	if len(m) == 1 {
		return slices.Clone(m[0].Bytes)
	}
	return m.encodeIn(&opBuffer{})
}

// encodeIn returns the operation. The result refers to buf, or to the only part.
func (m mergedOp) encodeIn(buf *opBuffer) []byte {
	if len(m) == 1 {
		return m[0].Bytes
	}
	writes := make([]*shard.ScannedWrite, len(m))
	for i, p := range m {
		writes[i] = &p.scanned
	}
	return buf.merge(writes)
}

// clone returns the same operation in a new buffer, without its requests. It returns nil if m is nil.
func (m mergedOp) clone() mergedOp {
	if m == nil {
		return nil
	}
	p := &part{Op: engine.Op{Shard: m[0].Shard, Retry: m[0].Retry, Bytes: m.encode()}}
	p.scanned, _ = shard.ScanWrite(p.Bytes)
	return mergedOp{p}
}

// complete gives each part its share of the result, and responds to the requests that have all of theirs.
func (m mergedOp) complete(index uint64, all shard.Result, fullNode string) {
	first := 0
	for _, p := range m {
		p.Index = index
		p.FullNode = fullNode
		p.Result = all
		if len(m) > 1 {
			p.Result = takeResult(&all, first, p.scanned.Series)
		}
		first += p.scanned.Series
		p.request.pending--
		if p.request.pending == 0 {
			p.request.respond(nil)
		}
	}
}

// takeResult removes the outcomes of the next count series from a result, and returns them with positions relative to first.
func takeResult(all *shard.Result, first, count int) shard.Result {
	own := shard.Result{Shards: all.Shards}
	for ; len(all.Refused) > 0 && all.Refused[0].Series < first+count; all.Refused = all.Refused[1:] {
		refusal := all.Refused[0]
		refusal.Series -= first
		own.Refused = append(own.Refused, refusal)
	}
	for ; len(all.TooOld) > 0 && all.TooOld[0].Series < first+count; all.TooOld = all.TooOld[1:] {
		loss := all.TooOld[0]
		loss.Series -= first
		own.TooOld = append(own.TooOld, loss)
	}
	for ; len(all.Irregular) > 0 && all.Irregular[0].Series < first+count; all.Irregular = all.Irregular[1:] {
		irregular := all.Irregular[0]
		irregular.Series -= first
		own.Irregular = append(own.Irregular, irregular)
	}
	return own
}
