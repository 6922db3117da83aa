package assign

const (
	// tolerance is the ratio between the loads of two nodes up to which no unit moves between them.
	tolerance = 1.2
	// moveMargin inflates the cost of a unit at its destination, so that noise does not move it back.
	moveMargin = 1.25
	// minGain is the relative decrease of unevenness below which a difference can be a rounding error.
	minGain = 1e-9
)

// balance moves units within their tiers to even out the load. placements must be sorted by descending weight.
//
// It either lowers the unevenness or moves nothing, so successive plans cannot form a cycle.
func balance(placements []*placement, nodes []*node, totalLoad float64) {
	before := unevenness(nodes)
	owners := make([]*node, len(placements))
	displaced := false
	for i, p := range placements {
		owners[i] = p.owner
		idlest, emptiest := p.destinations()
		switch {
		case p.shouldRelieve(idlest):
			p.moveTo(idlest)
		case p.shouldDisplace(emptiest, totalLoad):
			p.moveTo(emptiest)
			displaced = true
		}
		p.owner.visited += p.weight
	}
	if !displaced || unevenness(nodes) < (1-minGain)*before {
		return
	}

	// The smaller units could not move away, for example because they fit on no other node.
	for i, p := range placements {
		p.moveTo(owners[i])
	}
	for _, p := range placements {
		if idlest, _ := p.destinations(); p.shouldRelieve(idlest) {
			p.moveTo(idlest)
		}
	}
}

// unevenness returns the sum of the squared loads, which is lowest if they are equal.
func unevenness(nodes []*node) (sum float64) {
	for _, n := range nodes {
		sum += n.load * n.load
	}
	return sum
}

// shouldRelieve reports whether the unit should move to a node with much less load, which always lowers the unevenness.
// The node can be nil.
func (p *placement) shouldRelieve(to *node) bool {
	return to != nil && p.owner.load > tolerance*to.load && to.load+moveMargin*p.weight < p.owner.load
}

// shouldDisplace reports whether the large units alone overload the owner, so that this one should displace the smaller
// units of another node. That node can be nil.
func (p *placement) shouldDisplace(to *node, totalLoad float64) bool {
	meanLoad := totalLoad / float64(len(p.outcome.tiers[p.tier()]))
	needed := p.owner.visited + p.weight
	return to != nil && needed > tolerance*meanLoad && to.visited+moveMargin*p.weight < needed
}

// destinations returns the nodes with the lowest load and the lowest visited load among those to which the unit can
// move for balance, or nil if there are none.
func (p *placement) destinations() (idlest, emptiest *node) {
	if !p.owner.settled {
		return nil, nil
	}

	for _, n := range p.outcome.tiers[p.tier()] {
		// A node that runs the unit without owning it has outdated state, and must stop it first.
		if n == p.owner || !n.settled || p.runsOn(n) {
			continue
		}
		if !n.fits(p, optionalFill) || n.suspect() && !p.owner.suspect() {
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
