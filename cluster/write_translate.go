package cluster

import (
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard"
)

// translate replaces the labels in another node's write with series numbers, which are much shorter. It must be
// called for every proposal, in the order of the Raft log. It can wait for the shard's lock, so it must not run on a
// connection's reader, which also delivers heartbeats.
//
// The numbers are valid on every replica, because the leader has applied only committed entries, and numbers are never
// reused. The entry is the same as for a local write, so it requires no feature level.
//
// The write keeps its labels while the log may contain an eviction that this replica has not applied, so that
// its result does not change. That is the case until an entry of the current term is applied, and while an eviction
// is in flight. If an eviction is missed because its outcome is unknown, the evicted numbers are rejected and the
// sender retries, as after a local write.
//
// If the sender uses fingerprints, translate records those of the series. An eviction removes them in the
// background. A write that still gets an evicted number is rejected, and is retried without fingerprints.
func (g *group) translate(p *proposal) {
	switch {
	case g.id == wire.MetaGroup:
	case shard.Evicts(p.op):
		g.evictions.Add(1)
		g.fingerprints.Forget(shard.EvictedNumbers(p.op))
		done := p.done
		p.done = func(index uint64, r shard.Result, err error) {
			g.evictions.Add(-1)
			done(index, r, err)
		}
	case !p.forwarded || !p.hasKeys || g.evictions.Load() > 0 || g.fsm.term() != p.stamp.term:
	case p.abbreviated && g.node.hasher != nil:
		p.op = g.fingerprints.Learn(p.stamp.term, g.node.hasher, p.op, g.node.replicas.Shard(int(g.id)).Number)
	default:
		p.op = g.node.replicas.Shard(int(g.id)).Translate(p.op)
	}
}

// completeStarts lets the deltas of another node's write start at the previous sample, if they have no start timestamp.
// Like translate, it can wait for the shard's lock.
func (g *group) completeStarts(p *proposal) {
	if p.forwarded && g.id != wire.MetaGroup {
		p.op = g.node.replicas.Shard(int(g.id)).CompleteStarts(p.op)
	}
}
