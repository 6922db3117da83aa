package placement

import (
	"cmp"
	"slices"
)

// A shard loses its quorum when two of its three nodes fail. If every shard had its own set of nodes, almost any
// two failures would stop some shard. Shards therefore share a few sets, called copysets (Cidon et al., 2013):
//
//  1. The nodes are divided into disjoint sets, preferring nodes that already have shards in common.
//  2. Each node gets a quota of replicas, which is as balanced as the zones and weights allow.
//  3. Each disjoint set gets as many shards as the quotas allow, and further sets use the remaining quotas.
//
// regroup.go then assigns the shards to the sets.

// nodeSet has the indexes of the nodes that store a shard.
type nodeSet [Replication]int

// pairs returns the pairs of nodes in the set, each in ascending order.
func (s nodeSet) pairs() [3][2]int {
	slices.Sort(s[:])
	return [3][2]int{{s[0], s[1]}, {s[0], s[2]}, {s[1], s[2]}}
}

func (s nodeSet) has(node int) bool { return slices.Contains(s[:], node) }

// copyset is a set of nodes and the number of shards that it stores.
type copyset struct {
	nodes  nodeSet
	shards int
}

// setPlanner chooses the copysets of a cluster. Its slices are indexed by node.
type setPlanner struct {
	shards    int
	zoneLimit int     // replicas of a shard per zone
	zone      []int   // the index of the first node in the same zone
	weight    []int   // see Map.Weight
	shared    [][]int // the number of shards that two nodes currently have in common
}

// newSetPlanner returns a planner for the members of a layout, in their order.
func newSetPlanner(l *layout) *setPlanner {
	p := &setPlanner{shards: len(l.shards), zoneLimit: l.limit}
	for _, name := range l.members {
		p.zone = append(p.zone, slices.IndexFunc(l.members, func(other string) bool { return l.m.SameZone(name, other) }))
		p.weight = append(p.weight, l.m.Weight(name))
		shared := make([]int, len(l.members))
		for i, other := range l.members {
			shared[i] = l.shared[pairOf(name, other)]
		}
		p.shared = append(p.shared, shared)
	}
	return p
}

// copysets returns sets that store all shards with balanced replicas.
func (p *setPlanner) copysets() []copyset {
	disjoint, others := p.disjointSets()
	var order []int
	for _, set := range disjoint {
		order = append(order, set[:]...)
	}
	order = append(order, others...)
	// Quotas are rounded up for the first nodes in the order. A set whose nodes are rounded differently needs
	// further sets, which moving up to two nodes from the end to the front can avoid.
	var best *division
	for shift := range Replication {
		split := len(order) - shift
		d := p.divide(disjoint, p.quotas(slices.Concat(order[split:], order[:split])))
		if best == nil || len(d.paired) < len(best.paired) {
			best = d
		}
	}
	return best.sets
}

// disjointSets returns as many disjoint sets as the zones allow, and the remaining nodes. Sets that currently have
// the most shards come first.
func (p *setPlanner) disjointSets() (sets []nodeSet, free []int) {
	for node := range p.zone {
		free = append(free, node)
	}
	count := len(free) / Replication
	for !p.canFormSets(free, count) {
		count--
	}
	for ; count > 0; count-- {
		remaining := func(set nodeSet) []int { return slices.DeleteFunc(slices.Clone(free), set.has) }
		valid := func(set nodeSet) bool { return p.canFormSets(remaining(set), count-1) }
		set := p.bestSet(p.mostShared(free), free, p.weightMismatches, valid)
		sets = append(sets, set)
		free = remaining(set)
	}
	return sets, free
}

// canFormSets reports whether the nodes can form count disjoint sets within the zone limit.
func (p *setPlanner) canFormSets(nodes []int, count int) bool {
	usable, inZone := 0, make([]int, len(p.zone))
	for _, node := range nodes {
		if zone := p.zone[node]; inZone[zone] < p.zoneLimit*count {
			inZone[zone]++
			usable++
		}
	}
	return usable >= Replication*count
}

// mostShared returns the first of the two nodes that have the most shards in common.
func (p *setPlanner) mostShared(nodes []int) int {
	best, most := nodes[0], 0
	for _, a := range nodes {
		for _, b := range nodes {
			if p.shared[a][b] > most {
				best = a
				most = p.shared[a][b]
			}
		}
	}
	return best
}

// weightMismatches returns the number of pairs in a set whose weights differ.
func (p *setPlanner) weightMismatches(set nodeSet) (n int) {
	for _, pair := range set.pairs() {
		if p.weight[pair[0]] != p.weight[pair[1]] {
			n++
		}
	}
	return n
}

// bestSet returns the valid set of the first node and two candidates that has the lowest penalty, and then the most
// shards in common. A valid set within the zone limit must exist.
func (p *setPlanner) bestSet(first int, candidates []int, penalty func(nodeSet) int, valid func(nodeSet) bool) nodeSet {
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(node int) bool { return node == first })
	var best nodeSet
	found := false
	for i, second := range candidates {
		for _, third := range candidates[i+1:] {
			set := nodeSet{first, second, third}
			if p.inZone(set, p.zone[first]) > p.zoneLimit || p.inZone(set, p.zone[second]) > p.zoneLimit {
				continue
			}
			better := !found || cmp.Or(cmp.Compare(penalty(set), penalty(best)), cmp.Compare(p.inCommon(best), p.inCommon(set))) < 0
			if better && valid(set) {
				best = set
				found = true
			}
		}
	}
	return best
}

// inCommon returns the sum of the shards that the pairs of a set have in common.
func (p *setPlanner) inCommon(set nodeSet) int {
	return p.shared[set[0]][set[1]] + p.shared[set[0]][set[2]] + p.shared[set[1]][set[2]]
}

// inZone returns the number of a set's nodes in a zone.
func (p *setPlanner) inZone(set nodeSet, zone int) (n int) {
	for _, node := range set {
		if p.zone[node] == zone {
			n++
		}
	}
	return n
}

// quotas returns the number of replicas of each node that minimizes the imbalance; see layout.cost. In a tie, the
// node that is first in the order gets the replica.
func (p *setPlanner) quotas(order []int) []int {
	quota, inZone := make([]int, len(order)), make([]int, len(order))
	cost := func(node int) float64 { return replicaCost(quota[node], p.weight[node]) }
	for range Replication * p.shards {
		best := -1
		for _, node := range order {
			fits := quota[node] < p.shards && inZone[p.zone[node]] < p.zoneLimit*p.shards
			if fits && (best < 0 || cost(node) < cost(best)) {
				best = node
			}
		}
		quota[best]++
		inZone[p.zone[best]]++
	}
	return quota
}

// division is a list of copysets under construction. The remaining quotas can always be divided into sets, because no
// node needs more than one replica of each remaining shard, and no zone more than its limit.
type division struct {
	*setPlanner
	sets      []copyset
	paired    map[[2]int]bool // the pairs of nodes in sets
	remaining int             // shards without a set
	quota     []int           // remaining, by node
	zoneQuota []int           // remaining, by zone
}

// divide returns sets that use exactly the quotas, starting with the preferred sets.
func (p *setPlanner) divide(preferred []nodeSet, quota []int) *division {
	d := &division{setPlanner: p, paired: map[[2]int]bool{}, remaining: p.shards, quota: quota, zoneQuota: make([]int, len(quota))}
	for node, replicas := range quota {
		d.zoneQuota[p.zone[node]] += replicas
	}
	for _, set := range preferred {
		d.add(set)
	}
	for d.remaining > 0 {
		var open []int
		for node, replicas := range d.quota {
			if replicas > 0 {
				open = append(open, node)
			}
		}
		// One set usually completes the node with the smallest quota.
		first := slices.MinFunc(open, func(a, b int) int { return cmp.Compare(d.quota[a], d.quota[b]) })
		d.add(p.bestSet(first, open, d.newPairs, func(set nodeSet) bool { return d.capacity(set) > 0 }))
	}
	return d
}

// capacity returns the maximum number of shards for a set that leaves the remaining quotas divisible.
func (d *division) capacity(set nodeSet) int {
	shards := d.remaining
	for node, replicas := range d.quota {
		if set.has(node) {
			shards = min(shards, replicas)
		} else {
			shards = min(shards, d.remaining-replicas)
		}
	}
	for zone, replicas := range d.zoneQuota {
		if unused := d.zoneLimit - d.inZone(set, zone); unused > 0 {
			shards = min(shards, (d.zoneLimit*d.remaining-replicas)/unused)
		}
	}
	return shards
}

// add gives a set as many shards as possible.
func (d *division) add(set nodeSet) {
	shards := d.capacity(set)
	if shards == 0 {
		return
	}
	d.sets = append(d.sets, copyset{set, shards})
	d.remaining -= shards
	for _, node := range set {
		d.quota[node] -= shards
		d.zoneQuota[d.zone[node]] -= shards
	}
	for _, pair := range set.pairs() {
		d.paired[pair] = true
	}
}

// newPairs returns the number of a set's pairs that are in no other set.
func (d *division) newPairs(set nodeSet) (n int) {
	for _, pair := range set.pairs() {
		if !d.paired[pair] {
			n++
		}
	}
	return n
}
