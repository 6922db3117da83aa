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

// availability describes which nodes can receive replicas.
type availability struct {
	down   []string // sorted
	survey *Survey
}

// proposeWithinSpace returns the plan for a request. Forming copysets makes nodes exchange replicas, so a rebalance
// omits that if a node lacks the temporary disk space or memory.
func proposeWithinSpace(m *placement.Map, r placement.Request, s *Survey) (*placement.Proposal, error) {
	r.Full = s.fullNodes()
	p, err := r.Propose(m)
	if err != nil || s.hasSpaceFor(m, p.Moves) && s.checkMemory(p.Moves) == nil {
		return p, err
	}
	r.FewestMoves = true
	return r.Propose(m)
}

// planChange returns the plan for an operator's change, which must have passed its check.
func planChange(m *placement.Map, c change, nodes availability) (*placement.Proposal, error) {
	r := placement.Request{Successor: c.successor, Down: nodes.down}
	receiver := c.successor
	switch c.state {
	case placement.StateDraining:
		r.Away = c.node
	case placement.StateMember:
		receiver = c.node
	}
	switch {
	case slices.Contains(nodes.down, c.successor) && !slices.Contains(nodes.down, c.node) && m.Replicas(c.successor) > m.Replicas(c.node):
		return nil, fmt.Errorf("%w: the new node, %s, is unreachable; start it, or run `strandline cluster replace %[2]s %s` if it is the node to be replaced",
			wire.ErrRefused, c.successor, c.node)
	case slices.Contains(nodes.down, receiver):
		return nil, unreachableDestination(m, receiver)
	case slices.Contains(nodes.survey.fullNodes(), c.successor):
		return nil, fmt.Errorf("%w: node %s has less than min-free-bytes of disk space; free some, or choose another node", wire.ErrRefused, c.successor)
	}
	if c == (change{}) && !lacksReplicas(m, nodes.down) {
		r.Down = nil // the balance depends on whether they return, so checkDestinations leaves the decision to the operator
	}
	if c.node != "" && c.successor == "" {
		m = withState(m, c.node, c.state)
	}
	p, err := proposeWithinSpace(m, r, nodes.survey)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", wire.ErrRefused, err)
	}
	for i := range p.Nodes {
		if p.Nodes[i].Node == c.node {
			p.Nodes[i].State = c.state
		}
	}
	return p, nil
}

// lacksReplicas reports whether any shard has too few replicas on nodes that are not down.
func lacksReplicas(m *placement.Map, down []string) bool {
	for i := range m.Shards {
		if m.MissingReplicas(i, func(name string) bool { return !slices.Contains(down, name) }) > 0 {
			return true
		}
	}
	return false
}

// withState returns a copy of the map in which a node has another state.
func withState(m *placement.Map, name string, state placement.NodeState) *placement.Map {
	node := m.Nodes[name]
	node.State = state
	changed := *m
	changed.Nodes = maps.Clone(m.Nodes)
	changed.Nodes[name] = node
	return &changed
}

// checkDestinations rejects moves that would wait indefinitely for a node that is down.
func checkDestinations(m *placement.Map, p *placement.Proposal, down []string) error {
	for i := range p.Moves {
		if to := p.Moves[i].To; slices.Contains(down, to) {
			return unreachableDestination(m, to)
		}
	}
	return nil
}

func unreachableDestination(m *placement.Map, name string) error {
	return fmt.Errorf("%w: the plan moves replicas to node %s, which is unreachable; %s", wire.ErrRefused, name, StartOrRemove(m, name))
}

// restoring reports whether the plan in progress still has to restore the redundancy of a shard.
func restoring(m *placement.Map) bool {
	return m.Plan.State != placement.PlanCancelling && slices.ContainsFunc(m.Moves, func(x placement.Move) bool { return x.Restores && !x.Ended() })
}

// waitsForRedundancy reports whether a move must not start while the plan is restoring.
func waitsForRedundancy(x *placement.Move) bool {
	return !x.Restores && x.Phase == placement.PhasePlanned
}

// runningMove describes the worker of a move.
type runningMove struct {
	blocked bool // its steps keep failing
	age     time.Duration
}

// planMoves returns the indexes of the moves to start: the first unfinished move of each shard that has no
// running one, within the limits on copying, and not before redundancy is restored. finished reports that all moves have ended.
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
	if restoring(m) {
		next = slices.DeleteFunc(next, func(i int) bool { return waitsForRedundancy(&m.Moves[i]) })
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
	autoAdd   bool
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
		d.status = describeReplicas(down, notRebuilt+why)
		return d
	}
	// A healing plan is not repeated immediately, unless it was cancelled because it waited for another node.
	if m.Plan != nil && m.Plan.WaitedFor != "" {
		d.healed = time.Time{}
	}
	// Each plan heals one node, because Plan.Why records its name.
	var statuses []string
	nodesWith := map[string][]string{} // by status
	for _, name := range down {
		moves, status := s.healNode(name, d.healed)
		if moves != nil {
			return healDecision{action: startHealing, node: name, moves: moves, healed: s.now}
		}
		if nodesWith[status] == nil {
			statuses = append(statuses, status)
		}
		nodesWith[status] = append(nodesWith[status], name)
	}
	for i, status := range statuses {
		statuses[i] = describeReplicas(nodesWith[status], status)
	}
	d.status = strings.Join(statuses, "; ")
	return d
}

// notRebuilt starts the status of replicas that cannot be healed. The reason follows.
const notRebuilt = "are not being rebuilt because "

func describeReplicas(nodes []string, status string) string {
	return fmt.Sprintf("the replicas on %s %s", strings.Join(nodes, ", "), status)
}

// healNode returns the moves that rebuild the replicas of a node that is down, for the shards that have a quorum. If
// none are due, it returns the status of those replicas. healed is when the last healing plan was in progress.
func (s *snapshot) healNode(name string, healed time.Time) (_ []placement.Move, status string) {
	m := s.m
	if m.Zone(name) != "" && m.InZoneOf(name, s.membersUp()) == 0 {
		return nil, notRebuilt + "all of zone " + m.Zone(name) + " is down"
	}
	sizes := s.survey.Sizes(m)
	movable := false
	for i := range m.Shards {
		if !s.hasQuorum(i) {
			delete(sizes, i)
		} else if m.Shards[i].On(name) {
			movable = true
		}
	}
	if !movable {
		return nil, notRebuilt + "their shards have no quorum"
	}

	moves := placement.Replace(m, name, sizes, s.survey.spare(), s.survey.memoryNeeds(), s.survey.freeMemory())
	if len(moves) == 0 && !s.hasSpareNode(name) {
		return nil, notRebuilt + "there is no spare node: start the node again, or replace it"
	}
	if len(moves) == 0 {
		return nil, notRebuilt + "no other node can receive them: " +
			"it needs enough space, on disk and within retention-bytes, memory for the series and a suitable zone, and the shard needs a leader"
	}

	wait := s.downLimit(moves) - s.now.Sub(s.down[name])
	followsOtherNode := m.Plan != nil && m.Plan.State == placement.PlanDone && strings.HasPrefix(m.Plan.Why, WhyHeal) && m.Plan.Why != WhyHeal+name
	if !followsOtherNode {
		wait = max(wait, s.healAfter-s.now.Sub(healed))
	}
	if wait > 0 {
		return nil, fmt.Sprintf("will be rebuilt on other nodes in %v unless it returns", wait.Round(time.Second))
	}
	return moves, ""
}

func (s *snapshot) isDown(name string) bool { return !s.down[name].IsZero() }

// membersUp returns the members that are not down.
func (s *snapshot) membersUp() []string {
	return slices.DeleteFunc(s.m.Members(placement.StateMember), s.isDown)
}

// hasSpareNode reports whether a member that is up lacks a replica of any shard of a node.
func (s *snapshot) hasSpareNode(name string) bool {
	up := s.membersUp()
	for i := range s.m.Shards {
		shard := &s.m.Shards[i]
		lacksReplica := func(member string) bool { return !shard.On(member) }
		if shard.On(name) && slices.ContainsFunc(up, lacksReplica) {
			return true
		}
	}
	return false
}

// hasQuorum reports whether most replicas of a shard are on nodes that are not down.
func (s *snapshot) hasQuorum(shard int) bool {
	replicas := s.m.Shards[shard].Replicas
	return len(slices.DeleteFunc(slices.Clone(replicas), s.isDown)) > len(replicas)/2
}

// downLimit returns how long a node must be down before the moves rebuild its replicas. It is short if they go to a
// new member that is to be added automatically, because a rebalance would have to wait for them.
func (s *snapshot) downLimit(moves []placement.Move) time.Duration {
	if s.autoAdd && slices.ContainsFunc(moves, func(x placement.Move) bool { return s.m.Replicas(x.To) == 0 }) {
		return min(s.healAfter, autoAddHealAfter)
	}
	return s.healAfter
}

// blockingNode returns a node that has been down for the given time, if all remaining moves of an automatic plan
// wait for such nodes. The plan would otherwise prevent healing indefinitely. It starts again when it is possible.
func (s *snapshot) blockingNode() (name string) {
	m, after := s.m, s.healAfter
	if p := m.Plan; after == 0 || m.Automation.Paused || p == nil || p.State != placement.PlanRunning ||
		p.Why != WhyInitial && !strings.HasPrefix(p.Why, WhyHeal) && !strings.HasPrefix(p.Why, whyAutoAdd) {
		return ""
	}
	lost := func(name string) bool { since, down := s.down[name]; return down && s.now.Sub(since) >= after }
	seen, restoring := map[int]bool{}, restoring(m)
	for _, x := range m.Moves {
		if x.Ended() || seen[x.Shard] || restoring && waitsForRedundancy(&x) {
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

// obstacle returns why none of the nodes that are down and have replicas may be healed, or "".
func (s *snapshot) obstacle(down []string) string {
	m, up := s.m, s.membersUp()
	switch {
	case m.Automation.Paused:
		return "healing is paused; run `strandline cluster resume-healing` after the maintenance"
	case len(down) > 1 && len(down) >= len(up): // the load of the other nodes would at least double
		return "at least half of the nodes are down"
	case m.Plan.Open():
		return "another plan is in progress; cancel it if it is waiting for that node"
	}
	for _, name := range up {
		if s.survey.Nodes[name].Placement == nil {
			return fmt.Sprintf("node %s did not respond", name)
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

// planRebalance returns the automatic rebalance for a result of rebalanceReason, or nil if none is needed.
// ready is false until every member is running and has registered its zone and weight.
func planRebalance(m *placement.Map, s *Survey, why string) (_ *placement.Proposal, ready bool, _ error) {
	for _, name := range m.Members(placement.StateMember) {
		node := s.Nodes[name]
		if !node.Running || node.Placement == nil || !SameTopology(node.Placement.Topology, m.Topology[name]) {
			return nil, false, nil
		}
	}
	p, err := proposeWithinSpace(m, placement.Request{}, s)
	if err != nil {
		return nil, false, err
	}
	needed := slices.ContainsFunc(p.Nodes, func(x placement.NodeShare) bool { return x.Before == 0 && x.After > 0 })
	if why == WhyInitial {
		improves := len(m.Topology) > 0 || len(p.Nodes) >= placement.MinCopysetNodes
		needed = improves && (m.Plan == nil || m.Plan.WaitedFor != "")
	}
	if !needed || len(p.Moves) == 0 {
		return nil, true, nil
	}
	return p, true, nil
}
