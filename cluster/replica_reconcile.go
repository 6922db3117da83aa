package cluster

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// rejoinsAhead is how many shards' replicas become members again at a time.
const rejoinsAhead = 3

// reconciler makes the local replicas and their group memberships match the cluster map.
type reconciler struct {
	ctx        context.Context // ends with the node
	wg         *sync.WaitGroup
	opts       *Options
	raftID     raft.ServerID
	storage    *storage
	groups     *groups
	shards     *localShards
	runner     *groupRunner
	registrar  *registrar
	clusterMap *clusterMap
	membership *membership
	peers      *peers.Pool
}

// run reconciles after each change of the map, until the node closes.
func (rc *reconciler) run() {
	var warned bool
	for seen := uint64(0); ; {
		wait := reconcileEvery
		rc.checkReplaced()
		reconciling := rc.reconcile()
		if rc.registrar.wasRemoved() && !warned {
			rc.opts.Logger.Warn("cluster: this node was removed from the cluster and its data is no longer used; to rejoin, start it with an empty data directory and cluster-join",
				"dir", rc.opts.Dir)
			warned = true
		}
		if reconciling {
			wait = rejoinPause
		}
		if !rc.clusterMap.Wait(rc.ctx, &seen, wait) {
			return
		}
	}
}

// reconcile starts and stops local replicas to match the map. It returns true if they do not match yet.
func (rc *reconciler) reconcile() (again bool) {
	m, me := rc.clusterMap.Current(), rc.storage.identity.get()
	if rc.shards.removed.Load() && m.Nodes[rc.opts.Name].State != placement.StateRemoved {
		return false // the map is outdated, because a removed node receives no more entries
	}
	var incomplete atomic.Bool
	step := func(id uint64, err error) {
		if err != nil && rc.ctx.Err() == nil {
			incomplete.Store(true)
			rc.opts.Logger.Debug("cluster: failed to reconcile a replica with the cluster map", "group", wire.GroupName(id), "err", err)
		}
	}
	if !rc.groups.meta().has(rc.raftID) && me.Groups[wire.MetaGroup] == learner && !rc.registrar.wasRemoved() { // it has just joined
		step(wire.MetaGroup, rc.joinGroup(wire.MetaGroup))
	}
	var rejoins errgroup.Group // in parallel, so that one can change the membership while another fetches data
	rejoins.SetLimit(rejoinsAhead)
	for i := range m.Shards {
		id, s := uint64(i), &m.Shards[i]
		state := me.Groups[id]
		if m.Seeded && s.Rev == 0 && state != "" {
			step(id, rc.recordShard(m, i))
		}
		switch placed := s.On(rc.opts.Name) || s.Learner == rc.opts.Name; {
		case state == "" && rc.shards.awaitsFork(i):
		case placed && state == "":
			step(id, rc.beginLearning(id))
			incomplete.Store(true)
		case state == leaving, !placed && state != "" && m.Seeded:
			step(id, rc.leaveIfGone(id))
		case s.On(rc.opts.Name) && (state == learner || state == voter && rc.lacksVote(id)):
			rejoins.Go(func() error { step(id, rc.rejoinGroup(id)); return nil })
		case s.On(rc.opts.Name) && rc.lacksLeader(id):
			rejoins.Go(func() error { step(id, rc.rejoinIfOut(id)); return nil })
		}
	}
	_ = rejoins.Wait() // step has handled the errors
	return incomplete.Load()
}

// lacksVote reports whether a replica is a member but not a voter. The node may have stopped after it recorded the
// vote, but before its promotion.
func (rc *reconciler) lacksVote(id uint64) bool {
	g := rc.groups.get(id)
	return g != nil && g.has(rc.raftID) && !g.votes(rc.raftID)
}

// lacksLeader reports whether a local replica knows no leader.
func (rc *reconciler) lacksLeader(id uint64) bool {
	return rc.groups.get(id) != nil && rc.membership.leaders.localName(id) == ""
}

// rejoinIfOut rejoins a group that has removed this node although the map assigns it a replica. The cause is a
// delayed removal for a move that was undone, or one by a deposed coordinator.
//
// A replica is not notified of its removal, so it checks while it knows no leader. It keeps its log, and is
// promoted like any other non-voter.
func (rc *reconciler) rejoinIfOut(id uint64) error {
	ctx, cancel := context.WithTimeout(rc.ctx, peers.AttemptWait)
	defer cancel()
	v, err := rc.membership.View(ctx, id)
	if err != nil || v.Find(rc.raftID) != nil {
		return err
	}
	rc.opts.Logger.Warn("cluster: this node is no longer a member of a Raft group assigned to it; rejoining the group", "group", wire.GroupName(id))
	return rc.joinGroup(id)
}

// beginLearning starts an empty replica, which waits for the leader to add it.
func (rc *reconciler) beginLearning(id uint64) error {
	if err := rc.storage.identity.addGroup(id, learner); err != nil {
		return err
	}
	return rc.runner.startGroup(id, nil, true)
}

// leaveIfGone deletes a replica once the leader confirms that it is not a member. It may be added again
// concurrently, but cannot become a voter, because a promotion requires its consent (allowVote).
func (rc *reconciler) leaveIfGone(id uint64) error {
	if g := rc.groups.get(id); g != nil { // otherwise only its files are left
		g.setLeaving(true)
		defer g.setLeaving(false)
	}
	ctx, cancel := context.WithTimeout(rc.ctx, peers.ChangeWait)
	defer cancel()
	v, err := rc.membership.View(ctx, id)
	if err != nil {
		return err
	}
	if v.Find(rc.raftID) != nil {
		return fmt.Errorf("%w: it is still a member", wire.ErrBehind)
	}
	rc.opts.Logger.Info("cluster: removed the local replica of a shard", "group", wire.GroupName(id))
	if err := rc.runner.leave(id); err != nil {
		rc.storage.fail(fmt.Errorf("%s: %w", wire.GroupName(id), err))
		return err
	}
	return nil
}

func (g *group) setLeaving(on bool) {
	g.leaving.Lock()
	defer g.leaving.Unlock()
	g.leaving.on = on
}
