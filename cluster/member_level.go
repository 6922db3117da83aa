package cluster

import (
	"cmp"
	"context"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/mover"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// Entries of a level above engine.LevelFloor are proposed only when every
// node understands them, also one that is down. That a node's binary does is not enough, since
// it may be replaced by an older one before the entry comes. So when such an entry is wanted for
// the first time, all nodes are asked, and then the cluster's level is raised in the map. Each
// node raises its data folder, which older binaries refuse from then on, and notes that in the
// map. Until the first want all nodes may go back to an older version.

// RequireLevel implements engine.Committer.
func (n *Node) RequireLevel(ctx context.Context, level int) error {
	if m := n.clusterMap.Current(); m.Below(level) == "" { // and will be: who enters is not below the cluster
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, n.opts.CommitTimeout)
	defer cancel()
	m, err := n.clusterMap.Fresh(ctx)
	if err != nil {
		return err
	}
	if m.Level.Level < level {
		if err := n.raiseCluster(ctx, m, level); err != nil {
			return err
		}
	}
	for seen := uint64(0); ; {
		behind := n.clusterMap.Current().Below(level)
		if behind == "" {
			return nil
		}
		if !n.clusterMap.Wait(ctx, &seen, reconcileEvery) {
			if err := n.whyNotLevel(behind, level); err != nil {
				return err
			}
			if n.Health()[behind].DiskCritical {
				return wire.Unavailable("node %s cannot upgrade its data format as this operation requires, because its disk is completely full; "+
					"free 16MiB on it, or drain and remove the node", behind)
			}
			return wire.Unavailable("node %s has not yet upgraded its data format as this operation requires; retry later", behind)
		}
	}
}

// ConfirmedLevel implements engine.Peers.
func (n allMembers) ConfirmedLevel() int {
	m := n.clusterMap.Current()
	if m == nil {
		return 0
	}

	level := m.Level.Level
	for _, name := range m.Members(placement.StateMember, placement.StateDraining) {
		level = min(level, m.Nodes[name].Level)
	}
	return level
}

// LevelHold implements engine.Peers. The hold of the cluster lasts for a week after its last node was upgraded.
func (n allMembers) LevelHold(ctx context.Context) (hold *engine.LevelHold, _ error) {
	names := n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining)
	hellos := make([]helloAnswer, len(names))
	errs := make([]error, len(names))
	var requests sync.WaitGroup
	for i, name := range names {
		requests.Go(func() { hellos[i], errs[i] = n.hello(ctx, name) })
	}
	requests.Wait()
	var unreachable error
	for i, name := range names {
		hold = joinHolds(hold, hellos[i].LevelHold)
		if errs[i] != nil && unreachable == nil {
			unreachable = n.levelUnconfirmed(name)
		}
	}
	return hold, unreachable
}

// joinHolds returns a hold that covers two others. Each of them can be nil.
func joinHolds(a, b *engine.LevelHold) *engine.LevelHold {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	joined := &engine.LevelHold{Level: min(a.Level, b.Level), Until: a.Until}
	if b.Until.After(a.Until) {
		joined.Until = b.Until
	}
	return joined
}

// levelUnconfirmed returns the error for an unreachable node.
func (n *Node) levelUnconfirmed(name string) error {
	return wire.Unavailable("node %s must confirm that it supports this operation, but is unreachable; %s",
		name, mover.StartOrRemove(n.clusterMap.Current(), name))
}

// raiseCluster raises the cluster's level if all nodes say that they understand it.
func (n *Node) raiseCluster(ctx context.Context, m *placement.Map, level int) error {
	for _, name := range m.Members(placement.StateMember, placement.StateDraining) {
		if err := n.whyNotLevel(name, level); err != nil {
			return err
		}
	}
	n.opts.Logger.Info("cluster: raising the feature level; nodes can no longer be rolled back to an older version", "level", level)
	err := n.clusterMap.Change(func(c *model.RecordChange) error {
		return placement.Put(c, placement.LevelKey, m.Level.Rev, &placement.LevelRecord{Level: level})
	})
	return n.clusterMap.IgnoreConflictIf(ctx, err, func(m *placement.Map) bool { return m.Level.Level >= level })
}

// held reports whether max-feature-level keeps this node below the level that it supports.
func (st *storage) held() bool { return st.replicas.MaxLevel() < engine.LevelNewest }

// whyNotLevel returns why entries of a level can't be proposed because of a node; nil if it says
// that it understands them.
func (n *Node) whyNotLevel(name string, level int) error {
	there, err := n.hello(n.ctx, name)
	switch {
	case err != nil:
		return n.levelUnconfirmed(name)
	case there.Level < level && there.Held:
		return wire.Unavailable("this operation requires feature level %d, but max-feature-level holds node %s at level %d; raise or remove that setting",
			level, name, there.Level)
	case there.Level < level:
		return wire.Unavailable("node %s runs an older version of strandline, which does not support this operation; upgrade it", name)
	}
	return nil
}

// raiseClusterToFloor raises the level of a cluster that an earlier release has bootstrapped. It requires no confirmation
// and ignores holds, because this node uses the level anyway, and can only communicate with releases that support it. The
// 0.8.0 nodes then raise their data directories, which makes them purge deleted samples and record downsampled data.
func (r *registrar) raiseClusterToFloor() {
	m := r.clusterMap.Current()
	if !m.Seeded || m.Level.Level >= engine.LevelFloor {
		return
	}

	err := r.clusterMap.Change(func(c *model.RecordChange) error {
		return placement.Put(c, placement.LevelKey, m.Level.Rev, &placement.LevelRecord{Level: engine.LevelFloor})
	})
	if err != nil { // The next run repeats this.
		r.opts.Logger.Debug("cluster: failed to raise the feature level", "err", err)
		return
	}
	r.opts.Logger.Info("cluster: raised the feature level; no node can be rolled back to a version before 0.8.0, even if it has max-feature-level",
		"level", engine.LevelFloor)
}

// raiseDataLevel raises the feature level of the data directory to that of the cluster.
func (r *registrar) raiseDataLevel() {
	if err := r.storage.replicas.RaiseLevel(min(r.clusterMap.Current().Level.Level, r.storage.replicas.MaxLevel())); err != nil {
		r.opts.Logger.Warn("cluster: failed to upgrade the data format to the cluster's feature level", "err", err)
	}
}
