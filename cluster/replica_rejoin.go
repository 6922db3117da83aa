package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

const (
	nearEntries = 8 // behind the leader, for one that is to become a voter
)

// rejoinGroup makes this node a voter of a group that the map assigns to it. If necessary, it first replaces an
// earlier incarnation, joins as a non-voter and catches up. The caller retries until it succeeds.
func (rc *reconciler) rejoinGroup(id uint64) error {
	g := rc.groups.get(id)
	if g == nil {
		return wire.ErrNoReplica
	}
	ctx, cancel := context.WithTimeout(rc.ctx, 2*peers.ChangeWait)
	defer cancel()
	if !g.votes(rc.raftID) {
		if err := rc.joinGroup(id); err != nil {
			return err
		}
		if err := g.fsm.wait(ctx, 1, 0); err != nil { // it has received the group's state
			return err
		}
	}
	if err := rc.allowVote(ctx, id); err != nil {
		return err
	}
	if g.votes(rc.raftID) {
		return nil
	}
	return rc.membership.Change(ctx, id, &wire.GroupChange{Promote: rc.raftID}) // the promotion may succeed despite an error
}

// joinGroup adds this node to a group as a non-voter, after removing any earlier incarnation of it.
func (rc *reconciler) joinGroup(id uint64) error {
	ctx, cancel := context.WithTimeout(rc.ctx, peers.ChangeWait)
	defer cancel()
	v, err := rc.membership.View(ctx, id)
	if err != nil {
		return err
	}
	if err := rc.confirmPlace(ctx, id, v); err != nil { // any later move changes the configuration, which fails the requests below
		return err
	}
	for _, s := range v.Servers {
		if s.Node == rc.opts.Name && s.ID != rc.raftID {
			rc.opts.Logger.Warn("cluster: removing this node's previous identity, whose data directory was lost, from a Raft group", "group", wire.GroupName(id), "id", s.ID)
			return errors.Join(wire.ErrBehind, rc.membership.Change(ctx, id, &wire.GroupChange{Remove: s.ID, Prev: v.Index}))
		}
	}
	if v.Find(rc.raftID) != nil {
		return nil
	}
	return rc.membership.Change(ctx, id, &wire.GroupChange{Add: rc.raftID, Prev: v.Index})
}

// confirmPlace returns nil if the current map assigns a replica of a group to this node, and no move has given
// its vote to another node. A node that has just joined replays old versions of the map, which may differ.
func (rc *reconciler) confirmPlace(ctx context.Context, id uint64, v *wire.GroupView) error {
	if id == wire.MetaGroup {
		return nil
	}
	if !rc.groups.meta().has(rc.raftID) { // Fresh would wait for that
		return fmt.Errorf("%w: it is not a member of the metadata group yet", wire.ErrBehind)
	}
	m, err := rc.clusterMap.Fresh(ctx)
	if err != nil {
		return err
	}
	if to := successorOf(m, int(id), rc.opts.Name); !m.Shards[id].On(rc.opts.Name) || v.VotesOn(to) {
		return fmt.Errorf("%w: %s is not assigned to this node", wire.ErrNoReplica, wire.GroupName(id))
	}
	return nil
}

// successorOf returns the node to which a move in progress takes the named node's replica of a shard, or "".
func successorOf(m *placement.Map, shard int, name string) string {
	for _, x := range m.Moves {
		if x.Shard == shard && x.From == name && x.Phase != placement.PhasePlanned && !x.Ended() {
			return x.To
		}
	}
	return ""
}
