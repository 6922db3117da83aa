package mover

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// remove removes a member from a group. If that member leads, it only transfers the leadership.
func (mv *Mover) remove(ctx context.Context, id uint64, v *wire.GroupView, s wire.ServerView) error {
	if v.Leader == s.Node {
		return mv.Membership.Change(ctx, id, &wire.GroupChange{Transfer: "*"})
	}
	return mv.Membership.Change(ctx, id, &wire.GroupChange{Remove: s.ID, Prev: v.Index})
}

// setVoters asks the leader of a group to make exactly these members its voters. It may make only a part of
// the change, so the caller repeats it until the view shows the result.
func (mv *Mover) setVoters(ctx context.Context, id uint64, voters []raft.ServerID, v *wire.GroupView) error {
	for _, sid := range voters {
		if v.Votes(sid) {
			continue
		}
		if _, err := mv.Peers.Call(ctx, wire.NodeName(sid), rpc.KindAllow, id, nil); err != nil {
			return err
		}
	}
	return mv.Membership.Change(ctx, id, &wire.GroupChange{Voters: voters, Prev: v.Index})
}

// replaceVoter gives a member the vote of the named node, or an additional vote if that node has none. Voters that
// are not among the shard's replicas lose their votes too, because the move must not wait for a removed node.
func (mv *Mover) replaceVoter(ctx context.Context, id uint64, shard *placement.ShardRecord, name string, by raft.ServerID, v *wire.GroupView) error {
	voters := []raft.ServerID{by}
	for _, s := range v.Servers {
		if s.Voter && s.Node != name && shard.On(s.Node) {
			voters = append(voters, s.ID)
		}
	}
	return mv.setVoters(ctx, id, voters, v)
}
