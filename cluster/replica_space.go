package cluster

import (
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/wal"
)

// A follower that waits for disk space (group_space.go) cannot receive the deletes and retention cutoffs that follow
// the rejected entries, so it must free space in other ways:
//
//  1. It flushes what it has applied, and drops the Raft log entries that it keeps for other replicas.
//  2. It discards an outdated replica if the leader's copy fits in its place, and then receives that copy. The
//     other nodes make sure that it arrives as a snapshot; see dropFirstEntries.

// outdatedReplica is a local replica of a shard, all of whose entries the other voters have applied.
type outdatedReplica struct {
	shard       uint64
	bytes       int64 // of its blocks
	leaderBytes int64
	othersIndex uint64 // all other voters have applied this entry
	discardable bool   // it waits for space, is not empty, and has not been discarded recently
}

// chooseDiscard returns the replica to discard next, or nil. spare is the disk space above min-free-bytes, plus the
// WAL segments that discarding would free. Discarding reduces the redundancy of old samples, so it requires that the
// leaders' copies of all outdated replicas will fit.
func chooseDiscard(spare int64, replicas []outdatedReplica) *outdatedReplica {
	var best *outdatedReplica
	var totalSaving int64
	for i := range replicas {
		r := &replicas[i]
		saving := r.bytes - r.leaderBytes
		totalSaving += saving
		if r.discardable && (best == nil || saving > best.bytes-best.leaderBytes) {
			best = r
		}
	}
	if totalSaving < -spare {
		return nil
	}
	return best
}

// spaceReclaimer frees disk space while local replicas wait for it.
type spaceReclaimer struct {
	n         *Node
	waiting   bool
	discarded map[uint64]time.Time // by shard
}

// reclaimSpace runs a spaceReclaimer until the node closes.
func (n *Node) reclaimSpace() {
	r := &spaceReclaimer{n: n, discarded: map[uint64]time.Time{}}
	tick := time.NewTicker(reclaimEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
		r.dropFirstEntries()
		if !r.checkWaiting() {
			continue
		}
		for _, g := range n.groups.running() {
			if err := g.trimLog(); err != nil {
				n.opts.Logger.Debug("cluster: failed to trim a Raft log", "group", g.name(), "err", err)
			}
		}
		r.discardOne()
	}
}

// dropFirstEntries drops the first entry of each shard's Raft log while a member's disk is full, so that an empty
// replica receives a snapshot. A log that is shorter than Options.TrailingLogs is otherwise never truncated. It
// would be replayed from the start, including the samples that were deleted to make space.
func (r *spaceReclaimer) dropFirstEntries() {
	full := false
	for _, record := range r.n.Health() {
		full = full || record.Has(health.CauseDisk)
	}
	if !full {
		return
	}
	for _, g := range r.n.groups.running() {
		if g.id == wire.MetaGroup {
			continue
		}
		if err := g.truncateFlushed(1); err != nil {
			r.n.opts.Logger.Debug("cluster: failed to trim a Raft log", "group", g.name(), "err", err)
		}
	}
}

// checkWaiting reports whether any replica waits for space, and logs when that changes.
func (r *spaceReclaimer) checkWaiting() bool {
	var reason error
	for _, g := range r.n.groups.running() {
		if reason = g.spaceWait.reason(); reason != nil {
			break
		}
	}
	switch {
	case reason != nil && !r.waiting:
		r.n.opts.Logger.Warn("cluster: replication to this node is paused for lack of disk space; its replicas are becoming outdated", "err", reason)
	case reason == nil && r.waiting:
		r.n.opts.Logger.Info("cluster: there is disk space for replication again")
	}
	r.waiting = reason != nil
	return r.waiting
}

// trimLog flushes a follower if there is space for that, and truncates its Raft log up to the last flush.
func (g *group) trimLog() error {
	if g.leads() || g.ctx.Err() != nil {
		return nil
	}
	if g.canFlush() {
		if err := g.flush(g.ctx); err != nil {
			return err
		}
	}
	return g.truncateFlushed(math.MaxUint64)
}

// truncateFlushed drops the entries up to an index from the Raft log, as far as the last flush covers them.
func (g *group) truncateFlushed(upTo uint64) error {
	g.node.runner.startStopToken <- struct{}{} // the replica must not be emptied meanwhile
	defer func() { <-g.node.runner.startStopToken }()
	at, ok := g.machine.mark()
	first, last := g.node.replicas.Log().Base(wal.StreamID(g.id))+1, min(upTo, at.Applied)
	if !ok || last < first || g.ctx.Err() != nil {
		return nil
	}
	return g.cached.DeleteRange(first, last)
}

// canFlush reports whether there is disk space for a flush. That of the metadata writes only a small file.
func (g *group) canFlush() bool {
	if g.id == wire.MetaGroup {
		return g.node.replicas.ClaimSpace() == nil
	}
	return g.node.replicas.Replica(int(g.id)).CanFlush()
}

// discardOne discards the replica that chooseDiscard selects, if any. It waits for transfers in progress, so that
// few shards lack a replica at a time.
func (r *spaceReclaimer) discardOne() {
	n := r.n
	if slices.ContainsFunc(n.groups.running(), func(g *group) bool { return g.fsm.installing.Load() }) {
		return
	}
	outdated := r.outdatedReplicas()
	choice := chooseDiscard(n.replicas.Disk().SpareBytes+n.replicas.Log().ClosedBytes(), outdated)
	if choice == nil || n.replicas.ClaimSpace() != nil {
		return
	}
	r.discarded[choice.shard] = time.Now()
	n.opts.Logger.Warn("cluster: discarding an outdated replica to make space for the leader's copy", "shard", choice.shard, "bytes", choice.bytes, "leader_bytes", choice.leaderBytes)
	if err := n.runner.discardReplica(choice.shard, choice.othersIndex); err != nil && n.ctx.Err() == nil {
		n.fail(err)
	}
}

// outdatedReplicas requests the state of the other replicas, and returns the local ones that they supersede.
func (r *spaceReclaimer) outdatedReplicas() (replicas []outdatedReplica) {
	n := r.n
	statuses := n.Status(n.ctx).Groups
	for _, g := range n.groups.running() {
		i := slices.IndexFunc(statuses, func(s GroupStatus) bool { return s.Group == g.name() })
		if g.id == wire.MetaGroup || i < 0 {
			continue
		}
		index := appliedByOthers(&statuses[i], n.name)
		if index <= g.lastIndex() {
			continue
		}
		var bytes int64
		for _, b := range n.replicas.Shard(int(g.id)).Manifest().Blocks {
			bytes += b.Bytes + b.RollupBytes
		}
		at, discarded := r.discarded[g.id]
		paused := discarded && time.Since(at) < discardPause
		replicas = append(replicas, outdatedReplica{
			shard:       g.id,
			bytes:       bytes,
			leaderBytes: statuses[i].Bytes,
			othersIndex: index,
			discardable: g.spaceWait.reason() != nil && g.lastIndex() > 0 && !paused,
		})
	}
	return replicas
}

// appliedByOthers returns the last entry that all voters except self have applied. It returns 0 unless they are a
// quorum, all respond, and the status is the leader's. It also returns 0 if one of them has corrupt blocks, because
// the replica of self may then be needed to recover those samples.
func appliedByOthers(s *GroupStatus, self string) uint64 {
	index, others := uint64(math.MaxUint64), 0
	for _, m := range s.Members {
		if !m.Voter || m.Address == self {
			continue
		}
		if m.Corrupt {
			return 0
		}
		index = min(index, m.Applied) // 0 if it does not respond
		others++
	}
	if others < 2 || s.From == self || s.From != wire.NodeName(raft.ServerID(s.Leader)) {
		return 0
	}
	return index
}

// discardReplica empties a replica as if it were lost (repair_lost.go), unless its log has reached othersIndex.
func (gr *groupRunner) discardReplica(id, othersIndex uint64) error {
	gr.startStopToken <- struct{}{}
	defer func() { <-gr.startStopToken }()
	g := gr.groups.get(id)
	if g == nil || gr.ctx.Err() != nil || g.lastIndex() >= othersIndex || g.quarantined.Swap(true) {
		return nil
	}
	if err := g.shutdown(); err != nil {
		return err
	}
	if err := gr.storage.emptyReplica(g, raftlog.Position{}); err != nil {
		return err
	}
	return gr.runGroup(id, nil, gr.storage.identity.get().Groups[id] == learner)
}
