package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/settings"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
)

// balancer spreads the leaders of the groups across the nodes.
type balancer struct {
	groups     *groups
	clusterMap *clusterMap
	replicas   *engine.Replicas
	settings   *settings.Watcher
}

// run transfers the leadership of groups to their preferred nodes, one at a time, once those have
// caught up. It also restarts stuck elections.
func (b *balancer) run(ctx context.Context) {
	tick := time.NewTicker(balanceEvery)
	defer tick.Stop()
	var moves moveActivity
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		for _, g := range b.groups.running() {
			g.unstickCandidate()
		}
		if b.replicas.ReadOnly() {
			b.groups.handOverAll(ctx)
			continue
		}
		m := b.clusterMap.Current()
		want, moving := b.preferredLeaders(), moves.recent(m)
		for _, g := range b.groups.running() {
			if moving && g.id < uint64(len(m.Shards)) && m.Shards[g.id].Leader == "" {
				continue
			}
			if g.handOverTo(b.targetOf(ctx, g, want[g.id])) {
				break
			}
		}
	}
}

// targetOf returns the node to which this node should transfer the leadership of g, or "" to keep it. That
// is the preferred node, except that the settings of the voters decide for the metadata group.
func (b *balancer) targetOf(ctx context.Context, g *group, preferred string) string {
	if g.id != wire.MetaGroup || !g.leads() {
		return preferred
	}
	return b.settings.ChooseLeader(ctx, preferred, g.memberVoters(b.clusterMap.Current()), g.acceptsLeadership)
}

// memberVoters returns the nodes that vote in the group and are neither draining nor removed.
func (g *group) memberVoters(m *placement.Map) (names []string) {
	for _, s := range g.voters() {
		if name := string(s.Address); m.Nodes[name].State == placement.StateMember {
			names = append(names, name)
		}
	}
	return names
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

// preferredLeaders returns the node that should lead each group.
func (b *balancer) preferredLeaders() map[uint64]string {
	m := b.clusterMap.Current()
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
	if g := b.groups.meta(); g != nil {
		voters = g.memberVoters(m)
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

// handOverAll transfers each group that this node leads to any voter that accepts it, until ctx ends.
func (s *groups) handOverAll(ctx context.Context) {
	for _, g := range s.running() {
		if ctx.Err() != nil || !g.leads() {
			continue
		}
		for _, v := range g.voters() {
			if v.ID != g.node.raftID && g.tryTransfer(v) {
				break
			}
		}
	}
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
	if err := g.transfer(to); err != nil {
		g.node.opts.Logger.Debug("cluster: failed to transfer leadership", "group", g.id, "to", to.ID, "err", err)
	}
	return true
}

// acceptsLeadership reports whether a voter has caught up, and is neither stopping nor out of disk space.
func (g *group) acceptsLeadership(name string) bool {
	ctx, cancel := context.WithTimeout(g.node.ctx, balanceEvery)
	defer cancel()
	at := g.fsm.consumed() // before the request; see checkMayVote
	t, err := g.node.peers.Progress(ctx, name, g.id)
	return err == nil && !t[0].Draining && t[0].Applied+nearEntries >= at
}
