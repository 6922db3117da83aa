package mover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// The coordinator starts three kinds of plans automatically:
//
//  1. Healing moves the replicas of a node that has been down for Options.HealAfter to other nodes, for each
//     shard that has a quorum.
//  2. With Options.AutoAdd, a rebalance gives a share to a member that has no replicas. While a node is down,
//     such a member makes healing start sooner instead.
//  3. A rebalance after the bootstrap applies the zones and weights, and forms the copysets.
//
// They are ordinary plans, identified by Plan.Why, and start only if every reachable node supports them.

const (
	WhyHeal    = "heal " // followed by the node
	whyAutoAdd = "automatically add "
	WhyInitial = "apply zones and weights"
)

// healer is the coordinator's record of node failures. A new coordinator starts without one, which can
// only delay healing.
type healer struct {
	surveyed time.Time
	down     map[string]time.Time // since when
	healed   time.Time            // when a healing plan was last seen in progress
	warned   string               // the last result of reportVacant that was logged
}

// PauseHealing implements cluster.Node.PauseHealing.
func (mv *Mover) PauseHealing(ctx context.Context, paused bool) error {
	m, err := mv.Map.Fresh(ctx)
	if err != nil {
		return err
	}
	a := m.Automation
	a.Paused = paused
	return mv.Map.IgnoreConflictIf(ctx, mv.putAutomation(&a), func(m *placement.Map) bool { return m.Automation.Paused == paused })
}

func (mv *Mover) putAutomation(a *placement.Automation) error {
	return mv.Map.Change(func(c *model.RecordChange) error { return placement.Put(c, placement.AutomationKey, a.Rev, a) })
}

// HealingNode returns the node whose replicas the plan in progress rebuilds, if it is a healing plan.
func HealingNode(m *placement.Map) (name string, ok bool) {
	if !m.Plan.Open() {
		return "", false
	}
	return strings.CutPrefix(m.Plan.Why, WhyHeal)
}

// IsHealing reports whether a node is receiving a shard as part of a healing plan. m may be nil.
func IsHealing(m *placement.Map, shard uint64, name string) bool {
	if m == nil || shard >= uint64(len(m.Shards)) || m.Shards[shard].Learner != name {
		return false
	}
	_, ok := HealingNode(m)
	return ok
}

// replaced reports whether a node is down and no longer needed for any shard: the last plan has rebuilt its replicas,
// or it has been down for Options.HealAfter.
func (c *coordinator) replaced(m *placement.Map, name string) bool {
	since, down := c.healer.down[name]
	if !down || m.Replicas(name) > 0 {
		return false
	}
	rebuilt := slices.ContainsFunc(m.Moves, func(x placement.Move) bool { return x.From == name && x.Restores })
	return rebuilt || !m.Automation.Paused && c.HealAfter > 0 && time.Since(since) >= c.HealAfter
}

// automate starts or cancels an automatic plan if one is due.
func (c *coordinator) automate(ctx context.Context, m *placement.Map) error {
	h := &c.healer
	if _, ok := HealingNode(m); ok {
		h.healed = time.Now()
	}
	nodes := m.Members(placement.StateMember, placement.StateDraining)
	silent := slices.DeleteFunc(peers.Without(nodes, c.Peers.Self()), func(name string) bool { return c.Peers.Reachable(name) })
	why := rebalanceReason(m, c.AutoAdd)
	// The zone rules do not hold before the initial rebalance, and the status must not name a removed node.
	urgent := why == WhyInitial && len(silent) == 0 ||
		slices.ContainsFunc(m.Members(placement.StateRemoved), func(name string) bool { return !h.down[name].IsZero() })
	if !urgent && time.Since(h.surveyed) < SurveyEvery {
		return nil
	}
	h.surveyed = time.Now()
	s := &Survey{}
	if len(silent) > 0 && c.HealAfter > 0 || why != "" {
		s = c.Prober.Survey(ctx, nodes)
	}
	h.noteDown(silent, s)
	state, err := c.heal(ctx, m, s)
	state = strings.Join(peers.Without([]string{state, c.reportVacant(m)}, ""), "; ")
	c.healing.Store(&healingReport{text: state, down: slices.Collect(maps.Keys(h.down))})
	if why != "" && len(silent) == 0 {
		return c.rebalance(ctx, m, s, why)
	}
	return err
}

// Vacant reports whether a member neither stores a shard nor is involved in a move.
func Vacant(m *placement.Map, name string) bool {
	return !m.Planned(name) && !slices.ContainsFunc(m.Shards, func(s placement.ShardRecord) bool { return s.On(name) || s.Learner == name })
}

// StartOrRemove returns the advice for an operator about an unreachable member.
func StartOrRemove(m *placement.Map, name string) string {
	if Vacant(m, name) {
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
		if !Vacant(m, name) {
			continue
		}
		text := fmt.Sprintf("node %s is down and has no replicas, but is still a member, which blocks rebalancing and feature upgrades; %s", name, StartOrRemove(m, name))
		if all = append(all, text); time.Since(c.healer.down[name]) >= c.HealAfter {
			overdue = append(overdue, text)
		}
	}
	if text := strings.Join(overdue, "; "); text != c.healer.warned {
		if c.healer.warned = text; text != "" {
			c.Logger.Warn("cluster: " + text)
		}
	}
	return strings.Join(all, "; ")
}

// noteDown updates the nodes that are down: those that neither the coordinator nor another node reaches.
func (h *healer) noteDown(silent []string, s *Survey) {
	down := map[string]time.Time{}
	for _, name := range silent {
		if down[name] = h.down[name]; down[name].IsZero() {
			down[name] = time.Now()
		}
	}
	for _, node := range s.Nodes {
		for _, name := range node.Connected {
			delete(down, name)
		}
	}
	h.down = down
}

// heal carries out the decision of planHealing, and returns the text for HealingStatus.
func (c *coordinator) heal(ctx context.Context, m *placement.Map, s *Survey) (status string, _ error) {
	name, healing := HealingNode(m)
	returned := healing && (name == c.Peers.Self() || c.Peers.Reachable(name))
	d := planHealing(&snapshot{m: m, survey: s, now: time.Now(), healAfter: c.HealAfter, autoAdd: c.AutoAdd, down: c.healer.down, healed: c.healer.healed, returned: returned})
	c.healer.healed = d.healed
	switch d.action {
	case cancelBlocked:
		c.Logger.Warn("cluster: cancelling an automatic plan that waits for a node that has been down for cluster-heal-after", "plan", m.Plan.ID, "node", d.node)
		return "", c.setPlan(ctx, m, placement.PlanCancelling, d.node)
	case cancelHealing:
		c.Logger.Info("cluster: a node is reachable again; cancelling the rebuild of its remaining replicas", "node", d.node)
		return "", c.setPlan(ctx, m, placement.PlanCancelling, "")
	case startHealing:
		c.Logger.Warn("cluster: a node has been down for cluster-heal-after; rebuilding its replicas on other nodes", "node", d.node, "replicas", len(d.moves))
		return "", c.beginPlan(ctx, m, &placement.Proposal{Moves: d.moves}, WhyHeal+d.node, nil)
	}
	return d.status, nil
}

// rebalance carries out the decision of planRebalance.
func (c *coordinator) rebalance(ctx context.Context, m *placement.Map, s *Survey, why string) error {
	p, ready, err := planRebalance(m, s, why)
	switch {
	case err != nil || !ready:
		return err
	case p != nil:
		if err := c.checkCapacity(ctx, m, p.Moves); err != nil {
			c.healing.Store(&healingReport{text: fmt.Sprintf("the automatic rebalance cannot start: %v", err)})
			return err
		}
		c.Logger.Info("cluster: starting a rebalance", "why", why, "moves", len(p.Moves))
		return c.beginPlan(ctx, m, p, why, nil)
	case why == WhyInitial:
		return c.putAutomation(&placement.Automation{Rev: m.Automation.Rev})
	}
	return nil
}
