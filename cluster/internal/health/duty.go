package health

import "slices"

// Duty is a responsibility that only healthy nodes should have.
type Duty uint8

// The duties.
const (
	DutyLead       Duty = iota // leading a shard
	DutyCoordinate             // leading the metadata group, which includes evaluating alert subscriptions
	DutyServe                  // receiving client traffic from a load balancer
	DutyScrape                 // scraping targets
	DutyRules                  // evaluating rule groups
)

// obstacles returns the causes that impair a duty, most severe first.
//
// Work and clients leave a node only if it cannot handle them, because moving them loads the other nodes:
//
//   - A third node relays the requests of a single failing link.
//   - A slow or unstable node loses its work only if it misses the renewal of its lease.
//   - A write waits for the disks of the leader and of a quorum, but not for that of the node that has received it.
//   - A node with a wrong clock uses Monitor.Time. It only avoids the metadata leadership, which a node of
//     release 0.8.0 would otherwise receive and return indefinitely.
//   - A node is assigned only the targets and groups that it has discovered and can reach.
func (d Duty) obstacles() []Cause {
	causes := []Cause{CauseDown, CauseIsolated, CauseOutbound, CauseInbound}
	switch d {
	case DutyLead:
		return append(causes, CauseDisk, CauseUnstable, CauseSlowDisk, causeSlowerDisk, causeDistant, CauseLink)
	case DutyCoordinate:
		return append(causes, CauseDisk, CauseClock, CauseUnstable, CauseSlowDisk, causeSlowerDisk, CauseLink, causeDistant)
	case DutyRules:
		return append(causes, CauseAlertmanager, CauseDisk)
	}
	return append(causes, CauseDisk)
}

// impairs reports whether the node has one of the obstacles of a duty.
func (r Record) impairs(d Duty, cause Cause) bool {
	switch {
	case cause == causeDistant:
		return r.distant || r.Has(CauseSlow)
	case cause == causeSlowerDisk:
		return r.slowerDisk
	case cause == CauseDisk && r.keepsWriting:
		return d != DutyServe && d != DutyScrape
	}
	return r.Has(cause)
}

// KeepsWriting reports whether a node should accept samples although its disk is nearly full. That is the case while
// only a minority of the nodes has space. They could not serve all clients and targets, and the node would replicate
// their samples anyway.
func KeepsWriting(r Record) bool { return r.keepsWriting }

// Penalty ranks a node for a duty. It is 0 if nothing impairs the duty. One cause outweighs all less severe ones together.
func (r Record) Penalty(d Duty) int {
	penalty := 0
	for _, cause := range d.obstacles() {
		penalty *= 2
		if r.impairs(d, cause) {
			penalty++
		}
	}
	return penalty
}

// Obstacle returns the most severe problem that impairs a duty, and whether there is one.
func (r Record) Obstacle(d Duty) (Problem, bool) {
	for _, cause := range d.obstacles() {
		for _, p := range r.Problems {
			isObstacle := p.Cause == cause || p.Cause == CauseSlow && cause == causeDistant
			if isObstacle && r.impairs(d, cause) {
				return p, true
			}
		}
	}
	return Problem{}, false
}

// BlocksRestartOf returns a problem because of which this node could not stand in for another one during its
// restart, and whether there is one. A problem that both have does not count, because the restart makes it no worse.
// Neither does being down: whether that costs a quorum depends on the placement of the replicas.
func (r Record) BlocksRestartOf(other Record) (Problem, bool) {
	for _, p := range r.Problems {
		harmless := slices.Contains([]Cause{CauseDown, CauseSlow, CauseSlowDisk, CauseClock, CauseTargets}, p.Cause)
		if !harmless && !other.Has(p.Cause) {
			return p, true
		}
	}
	return Problem{}, false
}
