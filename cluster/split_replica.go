package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal"
)

// A split is one entry in the Raft log of the parent shard (see shard/SPLIT.md). The child's group starts
// as a copy of the parent's at that entry: same data, index, term and members. Each member forks its own
// replica of the child when it applies the entry, so no data crosses the network.
//
// A member that receives a snapshot of the parent skips the entry. To the child's group, it is a follower
// that has not received anything yet, and it gets a snapshot of the child too.

// applySplit applies a split in the group's state machine.
func (g *group) applySplit(l *raft.Log, p *shard.Partition) error {
	n, child := g.node, uint64(p.Child())
	n.shards.splitting.Add(1)
	defer n.shards.splitting.Add(-1)
	defer n.clusterMap.Raise()
	at, err := g.markAt(raftlog.Position{Term: l.Term, Index: l.Index})
	if err != nil {
		return err
	}
	if err := n.replicas.Grow(p.Shards); err != nil {
		return err
	}
	select {
	case n.runner.startStopToken <- struct{}{}:
		defer func() { <-n.runner.startStopToken }()
	case <-g.ctx.Done():
		return g.ctx.Err()
	}

	parent := n.replicas.Replica(int(g.id))
	members := raft.DecodeConfiguration(at.Configuration)
	state := suffrageIn(&members, n.raftID)
	running := n.groups.get(child)
	if child == g.id || !shard.Forks(l.Data) || state == nil || !n.replicas.Shard(int(g.id)).Behind(p.Layout) || !n.storage.mayFill(child) || running != nil && running.fsm.consumed() > 0 {
		return parent.Split(g.ctx, l.Data, at, false)
	}
	if running != nil { // it is waiting for a snapshot
		if err := running.halt(); err != nil {
			return err
		}
	}
	if err := raiseTerm(n.replicas.Log(), wal.StreamID(child), at.Term); err != nil {
		return err
	}
	if err := parent.Split(n.ctx, l.Data, at, true); err != nil {
		return err
	}
	if err := n.identity.addGroup(child, *state); err != nil {
		return err
	}
	if err := n.ctx.Err(); err != nil {
		return err
	}
	return n.runner.runGroup(child, nil, n.identity.get().Groups[child] == learner)
}

// mayFill reports whether a split may create this node's replica of a group. It must not bring back a
// replica that was deleted: that one would not know that it has left the group, and could elect a second
// leader together with another such replica.
func (st *storage) mayFill(id uint64) bool {
	_, wiped := st.replicas.Log().Value(wal.StreamID(id), keyWiped)
	return !wiped && st.identity.get().Groups[id] != leaving
}

// raiseTerm makes a group's current term at least that of its last entry.
func raiseTerm(log *wal.Log, stream wal.StreamID, term uint64) error {
	if b, ok := log.Value(stream, raftlog.KeyCurrentTerm); ok && len(b) == 8 && binary.LittleEndian.Uint64(b) >= term {
		return nil
	}
	return log.SetValue(stream, raftlog.KeyCurrentTerm, raftlog.EncodeTerm(term))
}

// awaitsFork reports whether a local replica will create that of a shard when it catches up. The shard
// then need not be fetched.
func (ls *localShards) awaitsFork(shard int) bool {
	l := ls.storage.replicas.Layout()
	if shard < l.Base || !ls.storage.mayFill(uint64(shard)) {
		return false
	}
	parent := l.Parent(shard)
	state, g := ls.storage.identity.get().Groups[uint64(parent)], ls.groups.get(uint64(parent))
	if state == "" {
		return ls.awaitsFork(parent)
	}
	l.Shards = shard + 1
	return state == voter && g != nil && !g.skipsSplit.Load() && ls.storage.replicas.Shard(parent).Behind(l)
}

// awaitChildren precedes the installation of a snapshot. If the snapshot is from after a split that the
// replica lacks, the replica's data is this node's only copy of the series that have moved. It must remain
// until their new shards are here, or a quorum could lose them.
func (ls *localShards) awaitChildren(ctx context.Context, parent int, offer []byte) error {
	p, err := shard.OfferedPartition(offer)
	if p == nil || err != nil {
		return err
	}
	if err := ls.storage.replicas.Grow(p.Shards); err != nil {
		return err
	}
	g, replica := ls.groups.get(uint64(parent)), ls.storage.replicas.Shard(parent)
	if g == nil || !replica.Behind(p.Layout) || replica.Applied() == 0 || ls.storage.identity.get().Groups[g.id] != voter {
		return nil
	}
	g.skipsSplit.Store(true)
	ls.clusterMap.Raise()
	ctx, cancel := context.WithTimeout(ctx, peers.ChangeWait)
	defer cancel()
	for {
		missing := ls.missingChildren(parent)
		if len(missing) == 0 {
			return nil
		}
		if err := peers.Pause(ctx); err != nil {
			return errors.Join(fmt.Errorf("%w: shards %v, which were split from shard %d, must be fetched first", wire.ErrBehind, missing, parent), err)
		}
	}
}

// missingChildren returns the empty shards that belong on this node, and whose series the local replica
// of a shard still has.
func (ls *localShards) missingChildren(shard int) (missing []int) {
	m, replica := ls.clusterMap.Current(), ls.storage.replicas.Shard(shard)
	l := ls.storage.replicas.Layout()
	var contained []int
	for child := l.Base; child < len(m.Shards); child++ {
		l.Shards = child + 1
		if parent := l.Parent(child); parent == shard && replica.Behind(l) || slices.Contains(contained, parent) {
			contained = append(contained, child)
			if m.Shards[child].On(ls.opts.Name) && ls.storage.replicas.Shard(child).Applied() == 0 {
				missing = append(missing, child)
			}
		}
	}
	return missing
}

// AwaitSplit waits briefly while the latest split is in progress on this node, so that a read need not fail
// when all replicas apply it at the same time.
func (ls *localShards) AwaitSplit(ctx context.Context) {
	for start := time.Now(); ls.splitting.Load() > 0 || time.Since(ls.clusterMap.grewAt()) < splitWait; {
		l := ls.storage.replicas.Layout()
		child := l.Shards - 1
		if child < l.Base || !ls.awaitsFork(child) && ls.splitting.Load() == 0 || time.Since(start) > ls.opts.CommitTimeout/2 {
			return
		}
		select {
		case <-time.After(splitPoll):
		case <-ctx.Done():
			return
		}
	}
}
