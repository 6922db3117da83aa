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

// rejoinGroup makes this node a voter of a group that is to have a replica here. The group may not
// have this node as a member, or with an earlier folder. Then the old member is removed, and the
// new one added without a vote. It gets one when it has caught up. The caller tries again until it
// succeeds.
func (n *Node) rejoinGroup(id uint64) error {
	g := n.groups.get(id)
	if g == nil {
		return wire.ErrNoReplica
	}
	ctx, cancel := context.WithTimeout(n.ctx, 2*peers.ChangeWait)
	defer cancel()
	if !g.votes(n.raftID) {
		if err := n.joinGroup(id); err != nil {
			return err
		}
		if err := g.fsm.wait(ctx, 1, 0); err != nil { // it has received the group's state
			return err
		}
	}
	if err := n.allowVote(ctx, id); err != nil {
		return err
	}
	if g.votes(n.raftID) {
		return nil
	}
	return n.membership.Change(ctx, id, &wire.GroupChange{Promote: n.raftID}) // after an error it may be one, too
}

// joinGroup makes this node a member without a vote, in the place of an earlier folder
// of it.
func (n *Node) joinGroup(id uint64) error {
	ctx, cancel := context.WithTimeout(n.ctx, peers.ChangeWait)
	defer cancel()
	v, err := n.membership.View(ctx, id)
	if err != nil {
		return err
	}
	if err := n.confirmPlace(ctx, id, v); err != nil { // from here on a move that takes it away changes the members
		return err
	}
	for _, s := range v.Servers {
		if s.Node == n.name && s.ID != n.raftID {
			n.opts.Logger.Warn("cluster: removing this node's previous identity, whose data directory was lost, from a Raft group", "group", wire.GroupName(id), "id", s.ID)
			return errors.Join(wire.ErrBehind, n.membership.Change(ctx, id, &wire.GroupChange{Remove: s.ID, Prev: v.Index}))
		}
	}
	if v.Find(n.raftID) != nil {
		return nil
	}
	return n.membership.Change(ctx, id, &wire.GroupChange{Add: n.raftID, Prev: v.Index})
}

// confirmPlace returns nil if the current map assigns a replica of a group to this node, and no move has given
// its vote to another node. A node that has just joined replays old versions of the map, which may differ.
func (n *Node) confirmPlace(ctx context.Context, id uint64, v *wire.GroupView) error {
	if id == wire.MetaGroup {
		return nil
	}
	if !n.groups.meta().has(n.raftID) { // which the map would be waited for
		return fmt.Errorf("%w: it is not a member of the metadata group yet", wire.ErrBehind)
	}
	m, err := n.clusterMap.Fresh(ctx)
	if err != nil {
		return err
	}
	if to := successorOf(m, int(id), n.name); !m.Shards[id].On(n.name) || v.VotesOn(to) {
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
