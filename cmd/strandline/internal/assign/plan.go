package assign

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// tolerance is the ratio between the loads of two nodes up to which no unit moves between them.
	tolerance = 1.2
	// moveMargin inflates the cost of a unit at its destination, so that noise does not move it back.
	moveMargin = 1.25
)

// node is a node's part in the plan for one kind of work.
type node struct {
	share
	name           string
	fitness        fitness
	unsynchronized bool      // may lack units that exist
	settled        bool      // has responded for long enough to take part in rebalancing
	renewed        time.Time // when its lease was last renewed

	load    float64 // cost of its units
	visited float64 // cost of those that rebalance has visited

	undiscovered map[uint64]bool // units that any node has from a source that is incomplete on this one
}

// mayLack reports whether the node's discovery may have missed a unit, or a part of it.
func (n *node) mayLack(id uint64) bool { return n.unsynchronized || n.undiscovered[id] }

// findUndiscovered sets n.undiscovered.
func (n *node) findUndiscovered(nodes []*node) {
	n.undiscovered = map[uint64]bool{}
	for sourceID, source := range n.Sources {
		if !source.Incomplete {
			continue
		}
		for _, other := range nodes {
			for _, id := range other.Sources[sourceID].Units {
				n.undiscovered[id] = true
			}
		}
	}
}

// fitness ranks a node for one kind of work. A unit runs on the fittest nodes that offer it. The fields are in
// the order of their importance.
type fitness struct {
	leaving    bool // it is shutting down
	wrongClock bool // it stops its units itself, before the leader's penalty reflects that
	penalty    int  // see Cluster.Penalty
	spared     bool // see Cluster.Members
}

// byFitness orders the fitter node first.
func byFitness(a, b *node) int {
	x, y := a.fitness, b.fitness
	return cmp.Or(compareBools(x.leaving, y.leaving), compareBools(x.wrongClock, y.wrongClock),
		cmp.Compare(x.penalty, y.penalty), compareBools(x.spared, y.spared))
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// unit is the decision about a unit.
type unit struct {
	owner   string
	version uint64
	cost    float64 // last measurement; 0 if there is none
}

// placement is a unit while plan works on it.
type placement struct {
	id, version  uint64
	cost, weight float64 // weight is an estimate if cost is 0
	candidates   []*node
	owner        *node
}

// plan returns the units that must run, with their owners. It is deterministic, and moves a unit only if
// its owner can no longer run it or has too much load.
func plan(nodes []*node, leader string, previous map[uint64]unit) map[uint64]unit {
	for _, n := range nodes {
		n.findUndiscovered(nodes)
	}
	byID := map[uint64]*placement{}
	for _, n := range nodes {
		for id := range n.Offers {
			if _, ok := byID[id]; !ok {
				byID[id] = elect(nodes, leader, id)
			}
		}
	}
	list := slices.DeleteFunc(slices.Collect(maps.Values(byID)), func(p *placement) bool { return p == nil })
	slices.SortFunc(list, func(a, b *placement) int { return cmp.Compare(a.id, b.id) })
	var sum, measured, total float64
	for _, p := range list {
		p.retain(previous[p.id])
		if p.cost > 0 {
			sum, measured = sum+p.cost, measured+1
		}
	}
	for _, p := range list {
		p.weight = cmp.Or(p.cost, cmp.Or(sum, 1)/max(measured, 1))
		if total += p.weight; p.owner != nil {
			p.owner.load += p.weight
		}
	}
	slices.SortStableFunc(list, func(a, b *placement) int { return cmp.Compare(b.weight, a.weight) })
	for _, p := range list {
		if p.owner == nil {
			p.owner = slices.MinFunc(p.candidates, byLoad)
			p.owner.load += p.weight
		}
	}
	units := make(map[uint64]unit, len(list))
	for _, p := range list {
		p.rebalance(total / float64(len(p.candidates)))
		units[p.id] = unit{p.owner.name, p.version, p.cost}
	}
	return units
}

func byLoad(a, b *node) int { return cmp.Compare(a.load, b.load) }

// elect returns a unit with the fittest nodes that can run it, or nil if it must not run. At least one node must
// offer it. A unit runs if the leader or at least half of the nodes offer it, not counting the nodes whose
// discovery may have missed it. The leader does not decide alone, because its configuration may be the wrong one.
func elect(nodes []*node, leader string, id uint64) *placement {
	var offering []*node
	lacking := 0
	for _, n := range nodes {
		if _, ok := n.Offers[id]; ok {
			offering = append(offering, n)
		} else if !n.mayLack(id) {
			lacking++
		}
	}
	if len(offering) < lacking && !slices.ContainsFunc(offering, func(n *node) bool { return n.name == leader }) {
		return nil
	}
	version := electVersion(offering, leader, id)
	candidates := slices.DeleteFunc(offering, func(n *node) bool { return !n.offers(id, version) })
	fittest := slices.MinFunc(candidates, byFitness)
	candidates = slices.DeleteFunc(candidates, func(n *node) bool { return byFitness(n, fittest) > 0 })
	return &placement{id: id, version: version, candidates: candidates}
}

// electVersion returns the most common version of a unit, or the leader's in a tie. The version of an unsynchronized
// node may lack a part of the unit, such as one of two groups with the same name, so it wins only if a
// synchronized node has it too, or if there is none.
func electVersion(offering []*node, leader string, id uint64) (version uint64) {
	anySynchronized := slices.ContainsFunc(offering, func(n *node) bool { return !n.mayLack(id) })
	best := 0
	for _, n := range offering {
		if n.mayLack(id) && anySynchronized {
			continue
		}
		votes := 0
		for _, other := range offering {
			if other.offers(id, n.Offers[id]) {
				votes++
			}
		}
		if votes > best || votes == best && n.name == leader {
			version = n.Offers[id]
			best = votes
		}
	}
	return version
}

// retain keeps the previous owner if it is a candidate, or else a candidate that already runs the unit. If several
// do, an earlier leader has replaced those whose leases it could not renew, and they must not store anything more.
func (p *placement) retain(previous unit) {
	p.cost = previous.cost
	for _, n := range p.candidates {
		latest := n.runs(p.id) && (p.owner == nil || n.renewed.After(p.owner.renewed))
		if n.name == previous.owner || latest {
			p.owner = n
			p.cost = cmp.Or(n.Running[p.id], previous.cost)
		}
		if n.name == previous.owner {
			return
		}
	}
}

// rebalance moves a unit if that evens out the load. It must be called in the order of descending weight.
func (p *placement) rebalance(meanLoad float64) {
	from := p.owner
	// A node that runs the unit without owning it has outdated state, and must stop it first.
	others := slices.DeleteFunc(slices.Clone(p.candidates), func(n *node) bool { return n == from || !n.settled || n.runs(p.id) })
	if from.settled && len(others) > 0 {
		idlest := slices.MinFunc(others, byLoad)
		emptiest := slices.MinFunc(others, func(a, b *node) int { return cmp.Compare(a.visited, b.visited) })
		switch needed := from.visited + p.weight; {
		case from.load > tolerance*idlest.load && idlest.load+moveMargin*p.weight < from.load:
			p.owner = idlest
		case needed > tolerance*meanLoad && emptiest.visited+moveMargin*p.weight < needed:
			p.owner = emptiest // The large units alone overload the owner. This one displaces smaller ones.
		}
	}
	if p.owner != from {
		from.load -= p.weight
		p.owner.load += p.weight
	}
	p.owner.visited += p.weight
}
