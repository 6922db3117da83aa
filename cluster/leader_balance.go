package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// balance transfers the leadership of groups to their preferred nodes, one at a time, once those have
// caught up. It also restarts stuck elections.
func (n *Node) balance() {
	tick := time.NewTicker(balanceEvery)
	defer tick.Stop()
	var moves moveActivity
	for {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
		for _, g := range n.groups.running() {
			g.unstickCandidate()
		}
		if n.replicas.ReadOnly() {
			n.handOverAll(n.ctx)
			continue
		}
		m := n.clusterMap.Current()
		want, moving := n.leadersWanted(), moves.recent(m)
		for _, g := range n.groups.running() {
			if moving && g.id < uint64(len(m.Shards)) && m.Shards[g.id].Leader == "" {
				continue
			}
			if n.handOverTo(g, n.leaderBySettings(g, want[g.id])) {
				break
			}
		}
	}
}

// moveActivity tracks the progress of a plan. Each move changes the preferred leaders of many shards, and each
// transfer pauses writes, so leaders are balanced only when the plan has ended or is advancing slowly.
type moveActivity struct {
	revision uint64 // of the latest change to a move
	changed  time.Time
}

// recent reports whether a move of the plan in progress has changed within balanceDelay.
func (a *moveActivity) recent(m *placement.Map) bool {
	for i := range m.Moves {
		if x := &m.Moves[i]; x.Rev > a.revision && x.Error == "" {
			a.revision, a.changed = x.Rev, time.Now()
		}
	}
	return m.Plan.Open() && time.Since(a.changed) < balanceDelay
}

// leadersWanted returns the node that should lead each group.
func (n *Node) leadersWanted() map[uint64]string {
	m := n.clusterMap.Current()
	shards := make([][]string, len(m.Shards), len(m.Shards)+1)
	for i := range m.Shards {
		if m.Shards[i].On(m.Shards[i].Leader) {
			shards[i] = []string{m.Shards[i].Leader}
			continue
		}
		for _, name := range m.Shards[i].Replicas {
			if m.Nodes[name].State == placement.StateMember {
				shards[i] = append(shards[i], name)
			}
		}
	}
	var voters []string
	if g := n.groups.meta(); g != nil {
		for _, s := range g.voters() {
			if name := string(s.Address); m.Nodes[name].State == placement.StateMember {
				voters = append(voters, name)
			}
		}
	}
	out := map[uint64]string{}
	for i, name := range placement.PreferredLeaders(append(shards, voters)) {
		id := uint64(i)
		if i == len(shards) {
			id = wire.MetaGroup
		}
		out[id] = name
	}
	return out
}

// wantsNoLeadership tells whether this node should lead nothing: it is to stop, or its disk is
// nearly full, and as a leader it would refuse what the others can take.
func (n *Node) wantsNoLeadership() bool { return n.draining.Load() || n.replicas.ReadOnly() }

// handOverAll transfers what this node leads to whoever takes it, until ctx ends.
func (n *Node) handOverAll(ctx context.Context) {
	for _, g := range n.groups.running() {
		if ctx.Err() != nil || !g.leads() {
			continue
		}
		for _, s := range g.voters() {
			if s.ID != n.raftID && n.transfer(g, s) {
				break
			}
		}
	}
}

// handOverTo transfers a group that this node leads to the member that should; false if
// there is nothing to do.
func (n *Node) handOverTo(g *group, want string) bool {
	if want == "" || want == n.name || !g.leads() || n.wantsNoLeadership() {
		return false
	}
	for _, s := range g.voters() {
		if string(s.Address) == want {
			return n.transfer(g, s)
		}
	}
	return false
}

// transfer hands a group that this node leads to a voter, if it has caught up and wants it.
func (n *Node) transfer(g *group, to raft.Server) bool {
	if !n.acceptsLeadership(g, string(to.Address)) {
		return false
	}
	if err := g.transfer(to); err != nil {
		n.opts.Logger.Debug("cluster: failed to transfer leadership", "group", g.id, "to", to.ID, "err", err)
	}
	return true
}
