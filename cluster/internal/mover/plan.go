package mover

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// The functions in this file decide which plan to start or cancel, and which of its moves to run. They are
// pure: they perform no I/O, read no clock and do not modify their arguments. testdata has their scenarios.

// maxCopies is the maximum number of moves in the cluster that copy data concurrently. Each node receives
// one of them at a time.
const maxCopies = 8

// copies reports whether a move still has to copy a replica to its destination.
func copies(x *placement.Move) bool {
	return x.To != "" && (x.Phase == placement.PhasePlanned || x.Phase == placement.PhaseAdding || x.Phase == placement.PhaseCatchingUp)
}

// runningMove describes the worker of a move.
type runningMove struct {
	blocked bool // its steps keep failing
	age     time.Duration
}

// planMoves returns the indexes of the moves to start: the first unfinished move of each shard that has no
// running one, within the limits on copying. finished reports that all moves have ended.
func planMoves(m *placement.Map, running map[int]runningMove) (start []int, finished bool) {
	var next []int
	seen, receiving := map[int]bool{}, map[string]bool{}
	_, healing := HealingNode(m) // then the next copy also waits for the verification of the previous one
	for i := range m.Moves {
		x := &m.Moves[i]
		if x.Ended() || seen[x.Shard] {
			continue
		}
		seen[x.Shard] = true
		switch r, ok := running[x.Shard]; {
		case !ok:
			next = append(next, i)
			if copies(x) && x.Phase != placement.PhasePlanned { // resumed after a pause or a change of coordinator
				receiving[x.To] = true
			}
		case (healing || copies(x)) && !r.blocked && r.age < moveTurn:
			receiving[x.To] = true
		}
	}
	for _, i := range next {
		if x := &m.Moves[i]; copies(x) && x.Phase == placement.PhasePlanned {
			if receiving[x.To] || len(receiving) >= maxCopies {
				continue
			}
			receiving[x.To] = true
		}
		start = append(start, i)
	}
	return start, len(seen) == 0
}

// snapshot is the input of planHealing.
type snapshot struct {
	m         *placement.Map
	survey    *Survey
	now       time.Time
	healAfter time.Duration
	down      map[string]time.Time // see healer
	healed    time.Time            // see healer
	returned  bool                 // the node that the plan in progress heals is reachable
}

type healAction int

const (
	noAction      healAction = iota
	startHealing             // rebuild the node's replicas
	cancelHealing            // the node has returned
	cancelBlocked            // the plan waits for the node, which stays down
)

// healDecision is the result of planHealing.
type healDecision struct {
	action healAction
	node   string
	moves  []placement.Move // for startHealing
	status string           // for noAction: when healing will start, or why it will not
	healed time.Time        // the next value of snapshot.healed
}

// planHealing decides whether to start a healing plan, or to cancel an automatic plan.
func planHealing(s *snapshot) healDecision {
	m, d := s.m, healDecision{healed: s.healed}
	if name := s.blockingNode(); name != "" {
		d.action, d.node = cancelBlocked, name
		return d
	}
	if name, ok := HealingNode(m); ok {
		if s.returned && m.Plan.State == placement.PlanRunning {
			d.action, d.node = cancelHealing, name
		}
		return d
	}
	down := slices.DeleteFunc(slices.Sorted(maps.Keys(s.down)), func(name string) bool { return m.Replicas(name) == 0 })
	if len(down) == 0 || s.healAfter == 0 {
		return d
	}
	if why := s.obstacle(down); why != "" {
		d.status = fmt.Sprintf("the replicas on %s are not being rebuilt because %s", strings.Join(down, ", "), why)
		return d
	}
	name := down[0]
	moves := placement.Replace(m, name, s.survey.Sizes(m), s.survey.spare())
	if len(moves) == 0 {
		d.status = fmt.Sprintf("the replicas on %s are not being rebuilt because no other node can receive them: "+
			"it needs enough space, on disk and within retention-bytes, and a suitable zone, and the shard needs a leader", name)
		return d
	}
	// A healing plan is not repeated immediately, unless it was cancelled because it waited for another node.
	if m.Plan != nil && m.Plan.WaitedFor != "" {
		d.healed = time.Time{}
	}
	if wait := s.healAfter - min(s.now.Sub(s.down[name]), s.now.Sub(d.healed)); wait > 0 {
		d.status = fmt.Sprintf("the replicas on %s will be rebuilt on other nodes in %v unless it returns", name, wait.Round(time.Second))
		return d
	}
	return healDecision{action: startHealing, node: name, moves: moves, healed: s.now}
}

// blockingNode returns a node that has been down for the given time, if all remaining moves of an automatic plan
// wait for such nodes. The plan would otherwise prevent healing indefinitely.
func (s *snapshot) blockingNode() (name string) {
	m, after := s.m, s.healAfter
	if p := m.Plan; after == 0 || m.Automation.Paused || p == nil || p.State != placement.PlanRunning ||
		p.Why != WhyInitial && !strings.HasPrefix(p.Why, WhyHeal) && !strings.HasPrefix(p.Why, whyAutoAdd) {
		return ""
	}
	lost := func(name string) bool { since, down := s.down[name]; return down && s.now.Sub(since) >= after }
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
func (s *snapshot) obstacle(down []string) string {
	m := s.m
	up := slices.DeleteFunc(m.Members(placement.StateMember), func(name string) bool { return !s.down[name].IsZero() })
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
		if s.survey.Nodes[name].Placement == nil {
			return fmt.Sprintf("node %s did not respond or runs a version without healing", name)
		}
	}
	return ""
}

// rebalanceReason returns the Plan.Why of the automatic rebalance that is due, or "".
func rebalanceReason(m *placement.Map, autoAdd bool) string {
	switch {
	case m.Automation.Paused || m.Plan.Open():
		return ""
	case m.Automation.Initial:
		return WhyInitial
	case !autoAdd || len(m.Members(placement.StateDraining)) > 0:
		return ""
	}
	empty := slices.DeleteFunc(m.Members(placement.StateMember), func(name string) bool { return m.Replicas(name) > 0 })
	why := whyAutoAdd + strings.Join(empty, ", ")
	if len(empty) == 0 || m.Plan != nil && m.Plan.Why == why && m.Plan.State == placement.PlanCancelled && m.Plan.WaitedFor == "" {
		return ""
	}
	return why
}

// planRebalance returns the automatic rebalance for a result of rebalanceReason, or nil if none is needed or a
// node does not support it. ready is false until every member is running and has registered its zone and weight.
func planRebalance(m *placement.Map, s *Survey, why string) (_ *placement.Proposal, ready bool, _ error) {
	supported := true
	for _, name := range m.Members(placement.StateMember) {
		node := s.Nodes[name]
		if !node.Running || !node.Responds || node.Placement != nil && !SameTopology(node.Placement.Topology, m.Topology[name]) {
			return nil, false, nil
		}
		supported = supported && node.Placement != nil
	}
	p, err := placement.Propose(m, "")
	if err != nil {
		return nil, false, err
	}
	needed := slices.ContainsFunc(p.Nodes, func(x placement.NodeShare) bool { return x.Before == 0 && x.After > 0 })
	if why == WhyInitial {
		needed = len(m.Topology) > 0 && (m.Plan == nil || m.Plan.WaitedFor != "")
	}
	if !supported || !needed || len(p.Moves) == 0 {
		return nil, true, nil
	}
	return p, true, nil
}
