package placement

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Topology is the zone and weight of a node. It has a record of its own, because older versions
// rewrite a NodeRecord without the fields that they do not know.
type Topology struct {
	Zone   string `json:"zone,omitempty"`   // empty: the node shares a zone with no other
	Weight int    `json:"weight,omitempty"` // relative share of the replicas; 0: DefaultWeight
	Rev    uint64 `json:"-"`                // of the record
}

// DefaultWeight is the weight of a node that has none configured.
const DefaultWeight = 100

// Zone returns the configured zone of a node, or "".
func (m *Map) Zone(name string) string { return m.Topology[name].Zone }

// Weight returns the weight of a node.
func (m *Map) Weight(name string) int {
	if w := m.Topology[name].Weight; w > 0 {
		return w
	}
	return DefaultWeight
}

// SameZone reports whether two nodes are identical or configured with the same zone.
func (m *Map) SameZone(a, b string) bool { return a == b || m.Zone(a) != "" && m.Zone(a) == m.Zone(b) }

// InZoneOf returns how many of the nodes are in the same zone as the named one.
func (m *Map) InZoneOf(name string, nodes []string) (n int) {
	for _, other := range nodes {
		if m.SameZone(name, other) {
			n++
		}
	}
	return n
}

// ZoneLimit returns how many of count members must share a zone if they are spread as evenly as
// possible.
func (m *Map) ZoneLimit(count int) int {
	members := m.Members(StateMember)
	for limit := 1; limit < count; limit++ {
		var taken []string
		for _, name := range members {
			if m.InZoneOf(name, taken) < limit {
				taken = append(taken, name)
			}
			if len(taken) == count {
				return limit
			}
		}
	}
	return max(count, 1)
}

// Voters returns the number of voters that the metadata group should have. It is MetaVoters, or three
// if five would put a quorum into one zone and three would not. That exception requires every member to
// have a zone. All nodes must compute the same number.
func (m *Map) Voters() int {
	members := m.Members(StateMember)
	n := MetaVoters(len(members))
	zoned := !slices.ContainsFunc(members, func(name string) bool { return m.Zone(name) == "" })
	if zoned && n > 3 && m.ZoneLimit(n) > n/2 && m.ZoneLimit(3) == 1 {
		return 3
	}
	return n
}

// MissingReplicas returns how many more replicas a shard needs, counting only those on nodes for which
// up returns true. A cluster of one node is not expected to replicate.
func (m *Map) MissingReplicas(shard int, up func(name string) bool) int {
	nodes := 0
	for _, x := range m.Nodes {
		if x.State != StateRemoved {
			nodes++
		}
	}
	missing := Replication
	if nodes == 1 {
		missing = 1
	}
	for _, name := range m.Shards[shard].Replicas {
		if up(name) {
			missing--
		}
	}
	return max(missing, 0)
}

// ZoneWarnings describes where the loss of one zone would cost a shard or the metadata group its quorum,
// and how to correct that. voters are the voters of the metadata group. A cluster without zones has no
// warnings.
func (m *Map) ZoneWarnings(voters []string) (warnings []string) {
	members := m.Members(StateMember)
	unzoned := slices.DeleteFunc(slices.Clone(members), func(name string) bool { return m.Zone(name) != "" })
	if len(unzoned) == len(members) {
		return nil
	}
	if len(unzoned) > 0 {
		warnings = append(warnings, fmt.Sprintf("no cluster-zone is set on %s; each of these nodes is treated as a zone of its own", strings.Join(unzoned, ", ")))
	}
	rebalance, wait := "run `strandline cluster rebalance`", "the voters are reassigned automatically when the nodes in the other zones are reachable"
	switch {
	case m.ZoneLimit(Replication) > 1:
		rebalance = "add nodes so that there are three zones"
		wait = rebalance
	case m.Plan.Open():
		rebalance = "wait for the plan in progress"
	case m.Automation.Initial && !m.Automation.Paused && m.Plan == nil:
		rebalance = "a rebalance starts automatically when all nodes are running"
	}
	shared := map[string]int{}
	for i := range m.Shards {
		if zone := m.zoneWith(2, m.Shards[i].Replicas); zone != "" {
			shared[zone]++
		}
	}
	for _, zone := range slices.Sorted(maps.Keys(shared)) {
		warnings = append(warnings, fmt.Sprintf("zone %s has more than one replica of %d of %d shards; %s", zone, shared[zone], len(m.Shards), rebalance))
	}
	if zone := m.quorumZone(voters); zone != "" {
		warnings = append(warnings, fmt.Sprintf("the metadata group loses its quorum if zone %s fails; %s", zone, wait))
	}
	return warnings
}

// zoneWith returns a zone that contains at least count of the nodes, or "". count must exceed 1.
func (m *Map) zoneWith(count int, nodes []string) string {
	for _, name := range nodes {
		if m.InZoneOf(name, nodes) >= count {
			return m.Zone(name)
		}
	}
	return ""
}
