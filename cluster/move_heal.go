package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// The coordinator starts three kinds of plans automatically:
//
//  1. Healing moves the replicas of a node that has been down for Options.HealAfter to other nodes.
//  2. With Options.AutoAdd, a rebalance gives a share to a member that has no replicas.
//  3. A rebalance after the bootstrap applies the zones and weights.
//
// They are ordinary plans, identified by Plan.Why, and start only if every reachable node supports them.

const (
	whyHeal    = "heal " // followed by the node
	whyAutoAdd = "automatically add "
	whyInitial = "apply zones and weights"
)

// healIdleRatio is the ratio of pauses to work while a replica that is being healed replays the Raft log.
const healIdleRatio = 4

// healer is the coordinator's record of node failures. A new coordinator starts without one, which can
// only delay healing.
type healer struct {
	surveyed time.Time
	down     map[string]time.Time // since when
	healed   time.Time            // when a healing plan was last seen in progress
	warned   string               // the last result of reportVacant that was logged
}

// PauseHealing prevents or allows the start of automatic plans. It does not affect a plan in progress.
func (n *Node) PauseHealing(ctx context.Context, paused bool) error {
	m, err := n.clusterMap.fresh(ctx)
	if err != nil {
		return err
	}
	a := m.Automation
	a.Paused = paused
	return n.clusterMap.unlessDone(ctx, n.putAutomation(&a), func(m *placement.Map) bool { return m.Automation.Paused == paused })
}

func (n *Node) putAutomation(a *placement.Automation) error {
	return n.clusterMap.change(func(c *model.RecordChange) error { return placement.Put(c, placement.AutomationKey, a.Rev, a) })
}

// healingNode returns the node whose replicas the plan in progress rebuilds, if it is a healing plan.
func healingNode(m *placement.Map) (name string, ok bool) {
	if !m.Plan.Open() {
		return "", false
	}
	return strings.CutPrefix(m.Plan.Why, whyHeal)
}

// isHealing reports whether a node is receiving a shard as part of a healing plan.
func (n *Node) isHealing(shard uint64, name string) bool {
	m := n.clusterMap.current()
	if m == nil || shard >= uint64(len(m.Shards)) || m.Shards[shard].Learner != name {
		return false
	}
	_, ok := healingNode(m)
	return ok
}

// Throttle returns how long the leader waits after it has sent entries to a node, which took the given time.
// Replaying the Raft log costs much more per byte than fetching blocks, so it gets only a share of the time.
// Entries from after the node was added are not delayed, so it always catches up.
func (g *group) Throttle(to string, entries []*raft.Log, size int, took time.Duration) time.Duration {
	rate := g.node.opts.HealRate
	if rate <= 0 || len(entries) == 0 || !g.node.isHealing(g.id, to) {
		return 0
	}
	if members, _ := g.members(); entries[0].Index >= members.Index {
		return 0
	}
	return max(healIdleRatio*took, time.Duration(int64(size)*int64(time.Second)/rate)-took)
}

// replaced reports whether a node is down and no longer needed for any shard.
func (c *coordinator) replaced(m *placement.Map, name string) bool {
	since, down := c.healer.down[name]
	return down && !m.Automation.Paused && c.n.opts.HealAfter > 0 && time.Since(since) >= c.n.opts.HealAfter && m.Replicas(name) == 0
}

// automate starts or cancels an automatic plan if one is due.
func (c *coordinator) automate(ctx context.Context, m *placement.Map) error {
	h, n := &c.healer, c.n
	if _, ok := healingNode(m); ok {
		h.healed = time.Now()
	}
	nodes := m.Members(placement.StateMember, placement.StateDraining)
	silent := slices.DeleteFunc(peers.Without(nodes, n.name), func(name string) bool { return n.peers.Link(name).Answers() })
	why := c.rebalanceReason(m)
	// The zone rules do not hold before the initial rebalance, and the status must not name a removed node.
	urgent := why == whyInitial && len(silent) == 0 ||
		slices.ContainsFunc(m.Members(placement.StateRemoved), func(name string) bool { return !h.down[name].IsZero() })
	if !urgent && time.Since(h.surveyed) < surveyEvery {
		return nil
	}
	h.surveyed = time.Now()
	s := &survey{}
	if len(silent) > 0 && n.opts.HealAfter > 0 || why != "" {
		s = n.survey(ctx, nodes)
	}
	h.noteDown(silent, s)
	state, err := c.heal(ctx, m, s)
	state = strings.Join(peers.Without([]string{state, c.reportVacant(m)}, ""), "; ")
	n.healing.Store(&state)
	if why != "" && len(silent) == 0 {
		return c.rebalance(ctx, m, s, why)
	}
	return err
}

// vacant reports whether a member neither stores a shard nor is involved in a move.
func vacant(m *placement.Map, name string) bool {
	return !m.Planned(name) && !slices.ContainsFunc(m.Shards, func(s placement.ShardRecord) bool { return s.On(name) || s.Learner == name })
}

// startOrRemove returns the advice for an operator about an unreachable member.
func startOrRemove(m *placement.Map, name string) string {
	if vacant(m, name) {
		return fmt.Sprintf("start it, or run `strandline cluster remove %s`", name)
	}
	return fmt.Sprintf("start it, or run `strandline cluster remove %s --force` if it is permanently lost", name)
}

// reportVacant describes the members that are down and store nothing, as after healing. They are not removed
// automatically, because that is irreversible. While they are members they block a higher feature level, because
// they could return with a version that does not support it.
func (c *coordinator) reportVacant(m *placement.Map) string {
	var all, overdue []string
	for _, name := range slices.Sorted(maps.Keys(c.healer.down)) {
		if !vacant(m, name) {
			continue
		}
		text := fmt.Sprintf("node %s is down and has no replicas, but is still a member, which blocks rebalancing and feature upgrades; %s", name, startOrRemove(m, name))
		if all = append(all, text); time.Since(c.healer.down[name]) >= c.n.opts.HealAfter {
			overdue = append(overdue, text)
		}
	}
	if text := strings.Join(overdue, "; "); text != c.healer.warned {
		if c.healer.warned = text; text != "" {
			c.n.opts.Logger.Warn("cluster: " + text)
		}
	}
	return strings.Join(all, "; ")
}

// checkDestinations rejects moves that would wait indefinitely: to a member that is down and stores nothing, or
// that would exceed retention-bytes.
func (n *Node) checkDestinations(ctx context.Context, m *placement.Map, p *placement.Proposal) error {
	ctx, cancel := context.WithTimeout(ctx, 2*peers.HelloWait) // a node that has just started may not be connected yet
	defer cancel()
	for _, x := range p.Nodes {
		if x.After == 0 || !vacant(m, x.Node) {
			continue
		}
		if peers.Retry(ctx, func() error { _, err := n.hello(ctx, x.Node); return err }) != nil {
			return fmt.Errorf("%w: the plan moves replicas to node %s, which is unreachable; %s", ErrRefused, x.Node, startOrRemove(m, x.Node))
		}
	}
	return n.checkRetentionBytes(ctx, m, p.Moves)
}

// noteDown updates the nodes that are down: those that neither the coordinator nor another node reaches.
func (h *healer) noteDown(silent []string, s *survey) {
	down := map[string]time.Time{}
	for _, name := range silent {
		if down[name] = h.down[name]; down[name].IsZero() {
			down[name] = time.Now()
		}
	}
	for _, hello := range s.hellos {
		for _, name := range hello.Connected {
			delete(down, name)
		}
	}
	h.down = down
}

// heal starts or cancels a healing plan, and returns the text for Status.Healing.
func (c *coordinator) heal(ctx context.Context, m *placement.Map, s *survey) (state string, _ error) {
	h, n := &c.healer, c.n
	if name := h.blockingNode(m, n.opts.HealAfter); name != "" {
		n.opts.Logger.Warn("cluster: cancelling an automatic plan that waits for a node that has been down for cluster-heal-after", "plan", m.Plan.ID, "node", name)
		return "", n.setPlan(ctx, m, placement.PlanCancelling, name)
	}
	if name, ok := healingNode(m); ok {
		if name != n.name && !n.peers.Link(name).Answers() || m.Plan.State != placement.PlanRunning {
			return "", nil
		}
		n.opts.Logger.Info("cluster: a node is reachable again; cancelling the rebuild of its remaining replicas", "node", name)
		return "", n.setPlan(ctx, m, placement.PlanCancelling, "")
	}
	down := slices.DeleteFunc(slices.Sorted(maps.Keys(h.down)), func(name string) bool { return m.Replicas(name) == 0 })
	if len(down) == 0 || n.opts.HealAfter == 0 {
		return "", nil
	}
	if why := h.obstacle(m, s, down); why != "" {
		return fmt.Sprintf("the replicas on %s are not being rebuilt because %s", strings.Join(down, ", "), why), nil
	}
	name := down[0]
	moves := placement.Replace(m, name, s.sizes(m), s.spare())
	if len(moves) == 0 {
		return fmt.Sprintf("the replicas on %s are not being rebuilt because no other node can receive them: "+
			"it needs enough space, on disk and within retention-bytes, and a suitable zone, and the shard needs a leader", name), nil
	}
	// A plan that was cancelled, or could not move every replica, is not repeated immediately.
	if m.Plan != nil && m.Plan.WaitedFor != "" {
		h.healed = time.Time{}
	}
	if wait := n.opts.HealAfter - min(time.Since(h.down[name]), time.Since(h.healed)); wait > 0 {
		return fmt.Sprintf("the replicas on %s will be rebuilt on other nodes in %v unless it returns", name, wait.Round(time.Second)), nil
	}
	n.opts.Logger.Warn("cluster: a node has been down for cluster-heal-after; rebuilding its replicas on other nodes", "node", name, "replicas", len(moves))
	h.healed = time.Now()
	return "", n.beginPlan(ctx, m, &placement.Proposal{Moves: moves}, whyHeal+name, nil)
}

// blockingNode returns a node that has been down for the given time, if all remaining moves of an automatic plan
// wait for such nodes. The plan would otherwise prevent healing indefinitely.
func (h *healer) blockingNode(m *placement.Map, after time.Duration) (name string) {
	if p := m.Plan; after == 0 || m.Automation.Paused || p == nil || p.State != placement.PlanRunning ||
		p.Why != whyInitial && !strings.HasPrefix(p.Why, whyHeal) && !strings.HasPrefix(p.Why, whyAutoAdd) {
		return ""
	}
	lost := func(name string) bool { since, down := h.down[name]; return down && time.Since(since) >= after }
	seen := map[int]bool{}
	for _, x := range m.Moves {
		if x.Ended() || seen[x.Shard] {
			continue
		}
		seen[x.Shard] = true
		needed := []string{x.To}
		if x.Error != "" && !strings.Contains(x.Error, wire.ErrBehind.Error()) { // it may wait for the other replicas too
			needed = append(needed, peers.Without(m.Shards[x.Shard].Replicas, x.From)...)
		}
		i := slices.IndexFunc(needed, lost)
		if i < 0 {
			return ""
		}
		name = needed[i]
	}
	return name
}

// obstacle returns why the nodes that are down must not be healed, or "".
func (h *healer) obstacle(m *placement.Map, s *survey, down []string) string {
	up := slices.DeleteFunc(m.Members(placement.StateMember), func(name string) bool { return !h.down[name].IsZero() })
	switch name := down[0]; {
	case m.Automation.Paused:
		return "healing is paused; run `strandline cluster resume-healing` after the maintenance"
	case m.Zone(name) != "" && m.InZoneOf(name, up) == 0:
		return fmt.Sprintf("all of zone %s is down", m.Zone(name))
	case len(down) > 1:
		return "several nodes are down"
	case m.Plan.Open():
		return "another plan is in progress; cancel it if it is waiting for that node"
	}
	for _, name := range up {
		if s.hellos[name].Placement == nil {
			return fmt.Sprintf("node %s did not respond or runs a version without healing", name)
		}
	}
	return ""
}

// rebalanceReason returns the Plan.Why of the automatic rebalance that is due, or "".
func (c *coordinator) rebalanceReason(m *placement.Map) string {
	switch {
	case m.Automation.Paused || m.Plan.Open():
		return ""
	case m.Automation.Initial:
		return whyInitial
	case !c.n.opts.AutoAdd || len(m.Members(placement.StateDraining)) > 0:
		return ""
	}
	empty := slices.DeleteFunc(m.Members(placement.StateMember), func(name string) bool { return m.Replicas(name) > 0 })
	why := whyAutoAdd + strings.Join(empty, ", ")
	if len(empty) == 0 || m.Plan != nil && m.Plan.Why == why && m.Plan.State == placement.PlanCancelled && m.Plan.WaitedFor == "" {
		return ""
	}
	return why
}

// rebalance starts an automatic rebalance once every member is running and has registered its zone and
// weight.
func (c *coordinator) rebalance(ctx context.Context, m *placement.Map, s *survey, why string) error {
	supported := true
	for _, name := range m.Members(placement.StateMember) {
		p := s.hellos[name].Placement
		if s.groups[name] == nil || s.hellos[name].Name == "" || p != nil && !sameTopology(p.Topology, m.Topology[name]) {
			return nil
		}
		supported = supported && p != nil
	}
	p, err := placement.Propose(m, "")
	if err != nil {
		return err
	}
	needed := slices.ContainsFunc(p.Nodes, func(x placement.NodeShare) bool { return x.Before == 0 && x.After > 0 })
	if why == whyInitial {
		needed = len(m.Topology) > 0 && (m.Plan == nil || m.Plan.WaitedFor != "")
	}
	if supported && needed && len(p.Moves) > 0 {
		if err := c.n.checkRetentionBytes(ctx, m, p.Moves); err != nil {
			state := fmt.Sprintf("the automatic rebalance cannot start: %v", err)
			c.n.healing.Store(&state)
			return err
		}
		c.n.opts.Logger.Info("cluster: starting a rebalance", "why", why, "moves", len(p.Moves))
		return c.n.beginPlan(ctx, m, p, why, nil)
	}
	if why == whyInitial {
		return c.n.putAutomation(&placement.Automation{Rev: m.Automation.Rev})
	}
	return nil
}
