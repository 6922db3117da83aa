package cluster

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/cluster/internal/settings"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
)

// balancer spreads the leaders of the groups across the healthy nodes.
type balancer struct {
	self       string
	health     *health.Monitor
	groups     *groups
	clusterMap *clusterMap
	replicas   *engine.Replicas
	settings   *settings.Watcher
}

// run transfers the leadership of groups away from this node while it is unhealthy, and otherwise to their
// preferred nodes, one at a time, once those have caught up. It also restarts stuck elections.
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
		if b.replicas.Disk().ReadOnly {
			b.groups.handOverAll(ctx)
			continue
		}
		b.groups.handOverToHealthier(ctx)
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

// targetOf returns the node to which this node should transfer the leadership of g for balance, or "" to keep it.
// That is the preferred node, except that the settings of the voters decide for the metadata group.
func (b *balancer) targetOf(ctx context.Context, g *group, preferred string) string {
	if !g.leads() {
		return ""
	}
	// A node that has just paused still looks steady, and responds when it resumes, so its health is checked again.
	accepts := func(name string) bool {
		return b.mayReceive(g, name) && g.acceptsLeadership(name) && b.mayReceive(g, name)
	}
	if !accepts(preferred) {
		preferred = ""
	}
	if g.id != wire.MetaGroup {
		return preferred
	}
	return b.settings.ChooseLeader(ctx, preferred, g.memberVoters(b.clusterMap.Current()), accepts)
}

// mayReceive reports whether another node is at least as healthy as this one, and has not been interrupted recently.
func (b *balancer) mayReceive(g *group, name string) bool {
	records := b.health.Records()
	return records[name].Penalty(g.duty()) <= records[b.self].Penalty(g.duty()) && b.health.Steady(name)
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

// preferredLeaders returns the node that should lead each group. The result does not depend on health, so nodes whose
// health records differ cannot pass a group back and forth.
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
