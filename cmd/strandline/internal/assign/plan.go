package assign

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// optionalFill is the part of a node's capacity that can be filled with units that work well where they are. The
// rest lets them grow without moving back.
const optionalFill = 0.9

// node is a node's part in the plan for one kind of work.
type node struct {
	share          share
	name           string
	fitness        fitness
	capacity       float64   // memory for units in bytes; see report.Capacity
	unsynchronized bool      // may lack units that exist
	settled        bool      // has responded for long enough to take part in rebalancing
	renewed        time.Time // when its lease was last renewed

	load    float64 // cost of its units
	used    float64 // size of its units
	visited float64 // cost of those that balance has visited
}

// fitness ranks a node for one kind of work; see byPreference.
type fitness struct {
	leaving bool // it is shutting down
	penalty int  // see Cluster.Penalty
	spared  bool // see Cluster.Members
}

// fits reports whether a unit of another node fits in a fraction of the capacity.
func (n *node) fits(p *placement, fill float64) bool {
	return p.size == noMemory || n.used+p.bytes <= fill*n.capacity
}

// suspect reports whether the node cannot reach some units. It may then fail to reach others too.
func (n *node) suspect() bool { return len(n.share[unreachableList].entries) > 0 }

// unit is the decision about a unit.
type unit struct {
	owner      string
	version    uint64
	cost, size float64 // last measurements; 0 if there are none
}

// placement is a unit while plan works on it.
type placement struct {
	id            uint64
	versions      []uint64 // see vote.version
	cost, size    float64  // see unit
	weight, bytes float64  // the same, or estimates
	outcome       *outcome
	runners       []runner
	owner         *node
}

// runner is a node that runs a unit.
type runner struct {
	*node
	cost, size float64
}

// runnersByUnit returns the nodes that run each unit.
func runnersByUnit(nodes []*node) map[uint64][]runner {
	runners := map[uint64][]runner{}
	for _, n := range nodes {
		sizes := n.share[sizeList].entries
		for _, e := range n.share[runningList].entries {
			size, _ := sizes.seek(e.key)
			runners[e.key] = append(runners[e.key], runner{n, math.Float64frombits(e.value), float64(size)})
		}
	}
	return runners
}

// plan returns the units that must run, with their owners. Each unit goes to the most preferred nodes that have memory
// for it. It is deterministic, and moves a unit only if its owner can no longer run it, is less preferred, or has too
// much load. Apart from one sort of the units, it takes a constant time per offer.
func plan(nodes []*node, leader string, previous map[uint64]unit) map[uint64]unit {
	assumeCapacities(nodes)
	placements := newElection(nodes, leader).run()
	runners := runnersByUnit(nodes)
	for _, p := range placements {
		p.runners = runners[p.id]
		p.retain(previous[p.id])
	}

	total := weigh(placements)
	slices.SortFunc(placements, func(a, b *placement) int { return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.id, b.id)) })
	for _, p := range placements {
		if p.owner == nil || p.size != noMemory && p.owner.used > p.owner.capacity {
			p.place()
		}
	}
	for _, p := range placements {
		p.promote()
	}
	balance(placements, nodes, total)

	units := make(map[uint64]unit, len(placements))
	for _, p := range placements {
		version := p.versions[p.outcome.candidates[p.owner.name].version-1]
		units[p.id] = unit{p.owner.name, version, p.cost, p.size}
	}
	return units
}

// assumeCapacities gives the nodes that have not reported a capacity the lowest one of the others.
func assumeCapacities(nodes []*node) {
	lowest := math.Inf(1)
	for _, n := range nodes {
		if n.capacity > 0 {
			lowest = min(lowest, n.capacity)
		}
	}
	for _, n := range nodes {
		if n.capacity <= 0 {
			n.capacity = lowest
		}
	}
}

// weigh sets the weights and bytes, adds them to the owners, and returns the sum of the weights. A unit that has not
// been measured gets the mean cost of the others, and their size per cost.
func weigh(placements []*placement) (total float64) {
	var sum, measured float64
	for _, p := range placements {
		if p.cost > 0 {
			sum += p.cost
			measured++
		}
	}
	estimate := cmp.Or(sum, 1) / max(measured, 1)
	var sizes, weightsWithSize float64
	for _, p := range placements {
		p.weight = cmp.Or(p.cost, estimate)
		total += p.weight
		if p.size > 0 {
			sizes += p.size
			weightsWithSize += p.weight
		}
	}
	bytesPerWeight := sizes / cmp.Or(weightsWithSize, 1)
	for _, p := range placements {
		p.bytes = cmp.Or(p.size, p.weight*bytesPerWeight)
		if p.owner != nil {
			p.owner.load += p.weight
			p.owner.used += p.bytes
		}
	}
	return total
}

// retain keeps the previous owner if it is a candidate, or else a candidate that already runs the unit. If several
// do, an earlier leader has replaced those whose leases it could not renew, and they must not store anything more.
func (p *placement) retain(previous unit) {
	previousOwner := p.outcome.candidates[previous.owner].node
	p.owner = previousOwner
	p.cost = previous.cost
	p.size = previous.size
	for _, r := range p.runners {
		_, isCandidate := p.outcome.candidates[r.name]
		latest := p.owner == nil || r.renewed.After(p.owner.renewed)
		takesOver := r.node == previousOwner || previousOwner == nil && isCandidate && latest
		if takesOver {
			p.owner = r.node
		}
		if takesOver || p.owner == nil { // the measurements of a node that is leaving still apply
			p.cost = cmp.Or(r.cost, previous.cost)
			p.size = cmp.Or(r.size, previous.size)
		}
	}
}

func (p *placement) moveTo(n *node) {
	if p.owner != nil {
		p.owner.load -= p.weight
		p.owner.used -= p.bytes
	}
	p.owner = n
	n.load += p.weight
	n.used += p.bytes
}

// place finds a node for a unit that has no owner, or whose owner lacks the memory for its units.
//
// A unit that fits nowhere waits on its owner, or on the preferred node with the most free memory. That node's own limit
// protects its other units. It reports the failure, and keeps measuring the unit, whose size may be only an estimate.
func (p *placement) place() {
	if n := p.firstFit(p.outcome.tiers, 1); n != nil {
		p.moveTo(n)
	} else if p.owner == nil {
		p.moveTo(slices.MaxFunc(p.outcome.tiers[0], func(a, b *node) int { return cmp.Compare(a.capacity-a.used, b.capacity-b.used) }))
	}
}

// promote moves a unit to a more preferred node, if one has memory for it.
func (p *placement) promote() {
	fill := optionalFill
	if p.owner.fitness.penalty > 0 { // The unit may not work at all there, for example because the disk is full.
		fill = 1
	}
	if n := p.firstFit(p.outcome.tiers[:p.tier()], fill); n != nil {
		p.moveTo(n)
	}
}

// tier returns the index of the owner's tier.
func (p *placement) tier() int {
	if len(p.outcome.tiers) == 1 {
		return 0
	}
	return p.outcome.candidates[p.owner.name].tier
}

// firstFit returns the least loaded node of the first tier in which the unit fits, or nil. It avoids suspect nodes.
func (p *placement) firstFit(tiers [][]*node, fill float64) (best *node) {
	for _, tier := range tiers {
		for _, n := range tier {
			if n == p.owner || !n.fits(p, fill) {
				continue
			}
			if best == nil || cmp.Or(compareBools(n.suspect(), best.suspect()), cmp.Compare(n.load, best.load)) < 0 {
				best = n
			}
		}
		if best != nil {
			return best
		}
	}
	return nil
}
