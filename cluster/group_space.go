package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

// This file decides which entries a group accepts while disks are full. replica_space.go frees space, and
// DESIGN.md explains both.

// spaceWait is the state of a follower that has rejected entries or a snapshot for lack of disk space.
type spaceWait struct {
	mu struct {
		sync.Mutex
		recheck func() error // repeats the check that failed; nil if the replica does not wait
		last    uint64       // the end of the Raft log
		since   time.Time    // the first rejection at that index
	}
}

// begin records a rejection while the log ends at last. It returns how long the replica has waited there.
func (w *spaceWait) begin(last uint64, recheck func() error) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.recheck == nil || w.mu.last != last {
		w.mu.last = last
		w.mu.since = time.Now()
	}
	w.mu.recheck = recheck
	return time.Since(w.mu.since)
}

// end records that the replica has accepted samples.
func (w *spaceWait) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.recheck = nil
}

// reason returns why the last rejected request would be rejected again, or nil.
func (w *spaceWait) reason() error {
	w.mu.Lock()
	recheck := w.mu.recheck
	w.mu.Unlock()
	if recheck == nil {
		return nil
	}
	return recheck()
}

// ReserveSpace implements transport.Replica. Entries without samples are essential, because they carry the
// metadata, the membership and the remedies for a full disk. So are samples that the leader cannot commit without
// this replica, because they would block all later entries. checkDiskQuorum keeps those few.
func (g *group) ReserveSpace(req *raft.AppendEntriesRequest) (release func(), err error) {
	var size int64
	samples := false
	for _, e := range req.Entries {
		size += int64(len(e.Data))
		samples = samples || e.Type == raft.LogCommand && shard.StartsWithWrite(e.Data)
	}
	replicas := g.node.replicas
	if !samples {
		return replicas.ReserveEntries(size, true)
	}
	release, err = replicas.ReserveEntries(size, false)
	if err == nil {
		g.spaceWait.end()
		return release, nil
	}
	last := g.lastIndex()
	waited := g.spaceWait.begin(last, func() error { return replicas.CheckEntries(size) })
	if req.LeaderCommitIndex <= last && waited >= g.node.opts.livenessTimeout() {
		return replicas.ReserveEntries(size, true)
	}
	return nil, err
}

// noteOffer records whether the snapshot that the leader offers fits on the disk.
func (g *group) noteOffer(offer []byte) {
	replica := g.node.replicas.Replica(int(g.id))
	check := func() error { return replica.CheckInstall(offer) }
	if errors.Is(check(), engine.ErrNoSpace) {
		g.spaceWait.begin(g.lastIndex(), check)
	} else {
		g.spaceWait.end()
	}
}

// note returns the value of GroupStatus.Note.
func (g *group) note() string {
	if err := g.spaceWait.reason(); err != nil {
		return "is outdated, and catches up when there is disk space: " + err.Error()
	}
	return g.node.notes.text(g.id)
}

// lastIndex returns the index of the last durable entry of the local replica.
func (g *group) lastIndex() uint64 { return g.node.replicas.Log().Last(wal.StreamID(g.id)) }

// checkDiskQuorum rejects a write that could be committed only with the disk space that is kept for remedies.
func (g *group) checkDiskQuorum(op []byte) error {
	n := g.node
	m := n.clusterMap.Current()
	if !shard.IsWrite(op) || g.id >= uint64(len(m.Shards)) {
		return nil
	}
	if err := n.checkReplicaDisks(g.id, m.Shards[g.id].Replicas); err != nil {
		return err
	}
	if n.replicas.Disk().Critical {
		return fmt.Errorf("%w: the disk of node %s is full, and it has not transferred the leadership of %s yet", model.ErrUnavailable, n.name, g.name())
	}
	return nil
}

// CheckDiskQuorums returns an error that wraps model.ErrReadOnly if full disks keep any shard from accepting
// writes, including shards that have no replica on this node. Such a shard can still be read.
func (n *Node) CheckDiskQuorums() error {
	for id, shard := range n.clusterMap.Current().Shards {
		if err := n.checkReplicaDisks(uint64(id), shard.Replicas); err != nil {
			return err
		}
	}
	return nil
}

// checkReplicaDisks fails if a replica of a shard is on a full disk, and the other reachable ones are not a quorum.
func (n *Node) checkReplicaDisks(id uint64, replicas []string) error {
	records := n.Health()
	var full []string
	for _, name := range replicas {
		if name == n.name && n.replicas.Disk().Critical || name != n.name && records[name].DiskCritical {
			full = append(full, name)
		}
	}
	if len(full) > 0 && n.countReachable(replicas, full) <= len(replicas)/2 {
		return fmt.Errorf("%w: %s has no quorum for writes, because the disk is full on %s; free disk space there", model.ErrReadOnly, wire.GroupName(id), strings.Join(full, ", "))
	}
	return nil
}

// countReachable returns how many of the named nodes are reachable and not excluded.
func (n *Node) countReachable(names, excluded []string) (count int) {
	for _, name := range names {
		if !slices.Contains(excluded, name) && (name == n.name || n.peers.Reachable(name)) {
			count++
		}
	}
	return count
}
