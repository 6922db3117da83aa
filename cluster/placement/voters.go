package placement

import (
	"fmt"
	"slices"
	"strings"
)

// Voter is a member of a Raft group that votes before or after a change.
type Voter struct {
	Node          string
	Before, After bool // whether it votes
	Healthy       bool // it responds and has caught up
}

// OrderVoterChanges returns the indexes of the members to promote or demote, in a safe order. Raft changes one
// voter at a time, and counts its quorum by a configuration as soon as that is in the log, so a configuration
// without a quorum cannot be undone. Therefore:
//
//  1. Unhealthy members are demoted first. Promotions and demotions then alternate.
//  2. Every configuration must have a quorum of healthy members.
//  3. An intermediate configuration with half of its voters in one zone requires all of them to be healthy.
//
// The error names the members that the change must wait for.
func (m *Map) OrderVoterChanges(members []Voter) (order []int, _ error) {
	var in, out []int
	for i, x := range members {
		switch {
		case x.After && !x.Before && !x.Healthy:
			return nil, fmt.Errorf("%s is down or far behind", x.Node)
		case x.After && !x.Before:
			in = append(in, i)
		case x.Before && !x.After && x.Healthy:
			out = append(out, i)
		case x.Before && !x.After:
			order = append(order, i)
		}
	}
	for i := range max(len(in), len(out)) {
		order = slices.Concat(order, in[min(i, len(in)):min(i+1, len(in))], out[min(i, len(out)):min(i+1, len(out))])
	}
	for step := range order {
		var voters, unhealthy []string
		for i, x := range members {
			if x.Before != slices.Contains(order[:step+1], i) {
				if voters = append(voters, x.Node); !x.Healthy {
					unhealthy = append(unhealthy, x.Node)
				}
			}
		}
		names := strings.Join(unhealthy, ", ")
		if len(voters)-len(unhealthy) <= len(voters)/2 {
			return nil, fmt.Errorf("the change would lose the quorum while %s is down or far behind", names)
		}
		if zone := m.quorumZone(voters); zone != "" && names != "" && step < len(order)-1 {
			return nil, fmt.Errorf("the quorum would briefly depend on zone %s while %s is down or far behind", zone, names)
		}
	}
	return order, nil
}

// WeakensVoters reports whether one more voter would make the quorum of three or more voters depend on a zone.
// Such a node gets its vote only together with another one.
func (m *Map) WeakensVoters(voters []string, name string) bool {
	return len(voters) >= Replication && m.quorumZone(voters) == "" && m.quorumZone(append(slices.Clone(voters), name)) != ""
}

// quorumZone returns a zone with several voters whose failure leaves no quorum, or "".
func (m *Map) quorumZone(voters []string) string {
	return m.zoneWith(max(2, (len(voters)+1)/2), voters)
}
