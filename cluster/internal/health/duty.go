package health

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
// A single failing link does not move work, because a third node relays the requests. A slow or unstable node
// stays ready, because it still serves correct results, and a node that is not ready blocks rollouts. Incomplete
// discovery does not move work, because a node offers only the targets and groups that it knows.
func (d Duty) obstacles() []Cause {
	causes := []Cause{CauseDown, CauseIsolated, CauseOutbound, CauseInbound}
	switch d {
	case DutyLead:
		return append(causes, CauseDisk, CauseUnstable, CauseSlow, CauseLink)
	case DutyCoordinate:
		return append(causes, CauseDisk, CauseClock, CauseUnstable, CauseLink, CauseSlow)
	case DutyServe:
		return append(causes, CauseDisk, CauseClock)
	case DutyScrape:
		return append(causes, CauseDisk, CauseClock, CauseUnstable, CauseSlow)
	case DutyRules:
		return append(causes, CauseAlertmanager, CauseClock, CauseDisk, CauseUnstable, CauseSlow)
	}
	return causes
}

// Penalty ranks a node for a duty. It is 0 if nothing impairs the duty. One cause outweighs all less severe ones together.
func (r Record) Penalty(d Duty) int {
	penalty := 0
	for _, cause := range d.obstacles() {
		penalty *= 2
		if r.Has(cause) && !(cause == CauseUnstable && r.overloaded) {
			penalty++
		}
	}
	return penalty
}

// Obstacle returns the most severe problem that impairs a duty, and whether there is one.
func (r Record) Obstacle(d Duty) (Problem, bool) {
	for _, cause := range d.obstacles() {
		for _, p := range r.Problems {
			if p.Cause == cause {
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
		if p.Cause != CauseDown && p.Cause != CauseSlow && !other.Has(p.Cause) {
			return p, true
		}
	}
	return Problem{}, false
}
