package assign

import "slices"

// snapshot is the input of a decision. It shares only immutable data with the coordinator.
type snapshot struct {
	term     uint64
	leader   string
	nodes    [kinds][]*node // that responded recently, sorted by name
	previous [kinds]map[uint64]unit
}

// decision is an immutable plan for all kinds of work.
type decision struct {
	term         uint64
	nodes        []string // that responded recently
	nodesDigest  uint64
	synchronized bool // at least one of them knows all units
	units        [kinds]map[uint64]unit
	assignments  map[string]assignment // by node
}

// assignment is a node's part of a decision.
type assignment struct {
	fitness [kinds]fitness // that the decision assumes
	units   [kinds]entries // their IDs and versions
}

// decide plans all kinds of work. Its duration grows with the number of units.
func decide(s snapshot) *decision {
	var units [kinds]map[uint64]unit
	for kind, nodes := range s.nodes {
		units[kind] = plan(nodes, s.leader, s.previous[kind])
	}
	return newDecision(s, units)
}

// keepRunning returns a decision that starts nothing, and leaves each running unit where it is. A new leader uses it
// to renew the leases until its first plan is complete. See placement.retain for units that run on several nodes.
func keepRunning(s snapshot) *decision {
	var units [kinds]map[uint64]unit
	for kind, nodes := range s.nodes {
		units[kind] = map[uint64]unit{}
		for id, runners := range runnersByUnit(nodes) {
			latest := slices.MaxFunc(runners, func(a, b runner) int { return a.renewed.Compare(b.renewed) })
			units[kind][id] = unit{owner: latest.name}
		}
	}
	return newDecision(s, units)
}

func newDecision(s snapshot, units [kinds]map[uint64]unit) *decision {
	d := &decision{term: s.term, units: units, assignments: map[string]assignment{}}
	for _, n := range s.nodes[Targets] {
		d.nodes = append(d.nodes, n.name)
		d.synchronized = d.synchronized || !n.unsynchronized
	}
	d.nodesDigest = digestOfNames(d.nodes)
	for kind, nodes := range s.nodes {
		owned := map[string]entries{}
		for id, u := range units[kind] {
			owned[u.owner] = append(owned[u.owner], entry{id, u.version})
		}
		for _, n := range nodes {
			a := d.assignments[n.name]
			a.fitness[kind] = n.fitness
			a.units[kind] = owned[n.name]
			slices.SortFunc(a.units[kind], compareKeys)
			d.assignments[n.name] = a
		}
	}
	return d
}

// move is the difference between the units that a node runs and those that it should run.
type move struct{ stop, start [kinds]entries }

func (m move) starts() bool { return len(m.start[Targets])+len(m.start[RuleGroups]) > 0 }
func (m move) empty() bool  { return !m.starts() && len(m.stop[Targets])+len(m.stop[RuleGroups]) == 0 }

// moveOf compares the decision with the current state of a peer, which can be newer than the decision. The peer always
// stops the units that it does not own, so that a renewed lease never covers a unit of another node. It starts nothing
// if its fitness has changed, because the next decision may move those units.
func (d *decision) moveOf(p *peer) (m move) {
	a := d.assignments[p.name]
	for kind, owned := range a.units {
		m.stop[kind] = p.running[kind].without(owned, compareKeys)
		if a.fitness[kind] == p.status.fitness[kind] {
			m.start[kind] = owned.without(p.running[kind], compareKeys)
		}
	}
	return m
}
