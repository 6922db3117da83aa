package assign

import (
	"cmp"
	"math"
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
	share          share
	name           string
	fitness        fitness
	unsynchronized bool      // may lack units that exist
	settled        bool      // has responded for long enough to take part in rebalancing
	renewed        time.Time // when its lease was last renewed

	load    float64 // cost of its units
	visited float64 // cost of those that rebalance has visited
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
	outcome      *outcome
	runners      []runner
	owner        *node
}

// runner is a node that runs a unit.
type runner struct {
	*node
	cost float64
}

// runnersByUnit returns the nodes that run each unit.
func runnersByUnit(nodes []*node) map[uint64][]runner {
	runners := map[uint64][]runner{}
	for _, n := range nodes {
		for _, e := range n.share[runningList].entries {
			runners[e.key] = append(runners[e.key], runner{n, math.Float64frombits(e.value)})
		}
	}
	return runners
}

// plan returns the units that must run, with their owners. It is deterministic, and moves a unit only if
// its owner can no longer run it or has too much load. Apart from one sort of the units, it takes a constant
// time per offer.
func plan(nodes []*node, leader string, previous map[uint64]unit) map[uint64]unit {
	placements := newElection(nodes, leader).run()
	runners := runnersByUnit(nodes)
	for _, p := range placements {
		p.runners = runners[p.id]
		p.retain(previous[p.id])
	}
	total := weigh(placements)
	slices.SortFunc(placements, func(a, b *placement) int { return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.id, b.id)) })
	for _, p := range placements {
		if p.owner == nil {
			p.owner = leastLoaded(p.outcome.candidates)
			p.owner.load += p.weight
		}
	}
	units := make(map[uint64]unit, len(placements))
	for _, p := range placements {
		p.rebalance(total / float64(len(p.outcome.candidates)))
		units[p.id] = unit{p.owner.name, p.version, p.cost}
	}
	return units
}

// weigh sets the weights, adds them to the loads of the owners, and returns their sum. A unit that has not been
// measured gets the mean cost of the others.
func weigh(placements []*placement) (total float64) {
	var sum, measured float64
	for _, p := range placements {
		if p.cost > 0 {
			sum += p.cost
			measured++
		}
	}
	estimate := cmp.Or(sum, 1) / max(measured, 1)
	for _, p := range placements {
		p.weight = cmp.Or(p.cost, estimate)
		total += p.weight
		if p.owner != nil {
			p.owner.load += p.weight
		}
	}
	return total
}

// leastLoaded returns the first node with the lowest load.
func leastLoaded(nodes []*node) *node {
	best := nodes[0]
	for _, n := range nodes {
		if n.load < best.load {
			best = n
		}
	}
	return best
}

// retain keeps the previous owner if it is a candidate, or else a candidate that already runs the unit. If several
// do, an earlier leader has replaced those whose leases it could not renew, and they must not store anything more.
func (p *placement) retain(previous unit) {
	previousOwner := p.outcome.byName[previous.owner]
	p.owner = previousOwner
	p.cost = previous.cost
	for _, r := range p.runners {
		isCandidate := p.outcome.byName[r.name] != nil
		latest := p.owner == nil || r.renewed.After(p.owner.renewed)
		if r.node == previousOwner || previousOwner == nil && isCandidate && latest {
			p.owner = r.node
			p.cost = cmp.Or(r.cost, previous.cost)
		}
	}
}

// rebalance moves a unit if that evens out the load. It must be called in the order of descending weight.
func (p *placement) rebalance(meanLoad float64) {
	from := p.owner
	if idlest, emptiest := p.destinations(); from.settled && idlest != nil {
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

// destinations returns the nodes with the lowest load and the lowest visited load among those to which the unit can
// move for balance, or nil if there are none.
func (p *placement) destinations() (idlest, emptiest *node) {
	for _, n := range p.outcome.candidates {
		// A node that runs the unit without owning it has outdated state, and must stop it first.
		if n == p.owner || !n.settled || p.runsOn(n) {
			continue
		}
		if idlest == nil || n.load < idlest.load {
			idlest = n
		}
		if emptiest == nil || n.visited < emptiest.visited {
			emptiest = n
		}
	}
	return idlest, emptiest
}

func (p *placement) runsOn(n *node) bool {
	for _, r := range p.runners {
		if r.node == n {
			return true
		}
	}
	return false
}
