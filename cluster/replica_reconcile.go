package cluster

import (
	"context"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// rejoinsAhead is how many shards' replicas become members again at a time.
const rejoinsAhead = 3

// reconcileReplicas is the goroutine that starts and ends replicas here as the map says.
func (n *Node) reconcileReplicas() {
	var told bool
	for {
		wait := reconcileEvery
		n.askIfReplaced()
		reconciling := n.reconcile()
		if n.wasRemoved() && !told {
			n.opts.Logger.Warn("cluster: this node was removed from the cluster and its data is no longer used; to rejoin, start it with an empty data directory and cluster-join",
				"dir", n.opts.Dir)
			told = true
		}
		if reconciling {
			wait = rejoinPause
		}
		if !n.clusterMap.Wait(n.ctx, &n.reconciled, wait) {
			return
		}
	}
}

// reconcile starts and ends replicas here so that they become those of the map; again
// if they are not yet.
func (n *Node) reconcile() (again bool) {
	m, me := n.clusterMap.Current(), n.identity.get()
	if n.shards.removed.Load() && m.Nodes[n.name].State != placement.StateRemoved {
		return false // that map is of before: nobody tells a node that was removed while it was away how it went on
	}
	var incomplete atomic.Bool
	step := func(id uint64, err error) {
		if err != nil && n.ctx.Err() == nil {
			incomplete.Store(true)
			n.opts.Logger.Debug("cluster: failed to reconcile a replica with the cluster map", "group", wire.GroupName(id), "err", err)
		}
	}
	if !n.groups.meta().has(n.raftID) && me.Groups[wire.MetaGroup] == learner && !n.wasRemoved() { // as one that has just entered
		step(wire.MetaGroup, n.joinGroup(wire.MetaGroup))
	}
	var rejoins errgroup.Group // an install each: one commits and asks while another fetches
	rejoins.SetLimit(rejoinsAhead)
	for i := range m.Shards {
		id, s := uint64(i), &m.Shards[i]
		state := me.Groups[id]
		if m.Seeded && s.Rev == 0 && state != "" {
			step(id, n.recordShard(m, i))
		}
		switch placed := s.On(n.name) || s.Learner == n.name; {
		case state == "" && n.shards.awaitsFork(i):
		case placed && state == "":
			step(id, n.beginLearning(id))
			incomplete.Store(true)
		case state == leaving, !placed && state != "" && m.Seeded:
			step(id, n.leaveIfGone(id))
		case s.On(n.name) && (state == learner || state == voter && n.lacksVote(id)):
			rejoins.Go(func() error { step(id, n.rejoinGroup(id)); return nil })
		case s.On(n.name) && n.lacksLeader(id):
			rejoins.Go(func() error { step(id, n.rejoinIfOut(id)); return nil })
		}
	}
	_ = rejoins.Wait() // step has seen to errors
	return incomplete.Load()
}

// lacksVote tells whether a replica that was to get a vote has none: the node may have
// gone down after it noted the vote and before it got it.
func (n *Node) lacksVote(id uint64) bool {
	g := n.groups.get(id)
	return g != nil && g.has(n.raftID) && !g.votes(n.raftID)
}

// lacksLeader tells whether a replica here knows of no leader.
func (n *Node) lacksLeader(id uint64) bool {
	return n.groups.get(id) != nil && n.leaders.localName(id) == ""
}

// rejoinIfOut makes this node a member again of a group whose leader has it no longer, although it
// is to have a replica here. That comes of a removal that was late, when the move had been undone,
// or of one by a coordinator that another had overruled.
//
// Nobody tells a replica that it was removed, so it asks while it hears of no leader. It has its
// log, and gets its vote back as one that has lost it does.
func (n *Node) rejoinIfOut(id uint64) error {
	ctx, cancel := context.WithTimeout(n.ctx, peers.AttemptWait)
	defer cancel()
	v, err := n.membership.View(ctx, id)
	if err != nil || v.Find(n.raftID) != nil {
		return err
	}
	n.opts.Logger.Warn("cluster: this node is no longer a member of a Raft group assigned to it; rejoining the group", "group", wire.GroupName(id))
	return n.joinGroup(id)
}

// beginLearning starts an empty replica, which hears of its group when a leader has
// added it.
func (n *Node) beginLearning(id uint64) error {
	if err := n.identity.addGroup(id, learner); err != nil {
		return err
	}
	return n.startGroup(id, nil, true)
}

// leaveIfGone ends a replica, once the group's leader says that it is no member. It may become
// one again just then, but not a voter, which acknowledges: it is asked before it gets a vote.
func (n *Node) leaveIfGone(id uint64) error {
	if g := n.groups.get(id); g != nil { // otherwise only its files are left
		g.setLeaving(true)
		defer g.setLeaving(false)
	}
	ctx, cancel := context.WithTimeout(n.ctx, peers.ChangeWait)
	defer cancel()
	v, err := n.membership.View(ctx, id)
	if err != nil {
		return err
	}
	if v.Find(n.raftID) != nil {
		return fmt.Errorf("%w: it is still a member", wire.ErrBehind)
	}
	n.opts.Logger.Info("cluster: removed the local replica of a shard", "group", wire.GroupName(id))
	if err := n.leave(id); err != nil {
		n.fail(fmt.Errorf("%s: %w", wire.GroupName(id), err))
		return err
	}
	return nil
}

func (g *group) setLeaving(on bool) {
	g.leaving.Lock()
	defer g.leaving.Unlock()
	g.leaving.on = on
}

func (n *Node) holdsAll(shards []int) bool {
	for _, s := range shards {
		if s >= n.replicas.Len() || !n.shards.Holds(s) {
			return false
		}
	}
	return true
}

// locateShards separates the first count shards into those with a local replica and the others.
func (n *Node) locateShards(count int) (here, elsewhere []int) {
	for i := range count {
		if n.shards.Holds(i) {
			here = append(here, i)
		} else {
			elsewhere = append(elsewhere, i)
		}
	}
	return here, elsewhere
}
