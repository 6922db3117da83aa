package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// wantsNoLeadership reports whether this node must not lead any group, because it is shutting down or its disk
// is nearly full. As a leader, it would reject writes that the other replicas can store.
func (n *Node) wantsNoLeadership() bool { return n.draining.Load() || n.replicas.Disk().ReadOnly }

// duty returns the duty of the group's leader.
func (g *group) duty() health.Duty {
	if g.id == wire.MetaGroup {
		return health.DutyCoordinate
	}
	return health.DutyLead
}

// handOverAll transfers each group that this node leads to the healthiest voter that accepts it, until ctx ends.
func (s *groups) handOverAll(ctx context.Context) {
	s.handOver(ctx, func(*group, health.Record) bool { return true })
}

// handOverToHealthier transfers each group that this node leads to a healthier voter, if there is one. Raft would
// keep a leader that reaches its followers, even if it is slow or they cannot forward writes to it.
func (s *groups) handOverToHealthier(ctx context.Context) {
	s.handOver(ctx, func(g *group, voter health.Record) bool {
		own := g.node.Health()[g.node.name]
		return voter.Penalty(g.duty()) < own.Penalty(g.duty())
	})
}

// handOver transfers the groups that this node leads to eligible voters. The transfers run concurrently, because a
// write usually waits for all shards.
func (s *groups) handOver(ctx context.Context, eligible func(*group, health.Record) bool) {
	var wg sync.WaitGroup
	for _, g := range s.running() {
		if !g.leads() {
			continue
		}
		records := g.node.Health()
		voters := slices.DeleteFunc(g.successors(records), func(v raft.Server) bool { return !eligible(g, records[string(v.Address)]) })
		if len(voters) == 0 {
			continue
		}
		wg.Go(func() {
			for _, v := range voters {
				if ctx.Err() != nil || g.tryTransfer(v) {
					return
				}
			}
		})
	}
	wg.Wait()
}

// successors returns the other voters, healthiest first. The order of equally healthy ones depends on the group, so
// that the groups of one leader are spread over several nodes.
func (g *group) successors(records map[string]health.Record) []raft.Server {
	voters := slices.DeleteFunc(slices.Clone(g.voters()), func(v raft.Server) bool { return v.ID == g.node.raftID })
	if len(voters) == 0 {
		return nil
	}
	first := g.id % uint64(len(voters))
	voters = slices.Concat(voters[first:], voters[:first])
	penalty := func(v raft.Server) int { return records[string(v.Address)].Penalty(g.duty()) }
	slices.SortStableFunc(voters, func(a, b raft.Server) int { return cmp.Compare(penalty(a), penalty(b)) })
	return voters
}

// handOverTo transfers the leadership to a node, if this node leads. It reports whether it has tried.
func (g *group) handOverTo(want string) bool {
	if want == "" || want == g.node.name || !g.leads() || g.node.wantsNoLeadership() {
		return false
	}
	for _, s := range g.voters() {
		if string(s.Address) == want {
			return g.tryTransfer(s)
		}
	}
	return false
}

// tryTransfer transfers the leadership to a voter, if that accepts it. It reports whether it has tried.
func (g *group) tryTransfer(to raft.Server) bool {
	if !g.acceptsLeadership(string(to.Address)) {
		return false
	}

	err := g.transfer(to)
	if err != nil {
		g.node.opts.Logger.Debug("cluster: failed to transfer leadership", "group", g.id, "to", to.ID, "err", err)
	}
	return !errors.Is(err, errSuccessorDemoted)
}

// acceptsLeadership reports whether a voter has caught up, and is neither stopping nor out of disk space.
func (g *group) acceptsLeadership(name string) bool {
	ctx, cancel := context.WithTimeout(g.node.ctx, balanceEvery)
	defer cancel()
	at := g.fsm.consumed() // before the request; see checkMayVote
	t, err := g.node.peers.Progress(ctx, name, g.id)
	return err == nil && !t[0].Draining && t[0].Applied+nearEntries >= at
}
