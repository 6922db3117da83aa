package reads

import (
	"cmp"
	"slices"

	"github.com/strandline-db/strandline/cluster/placement"
)

// preference is the result of preferredReplicas for one version of the cluster map.
type preference struct {
	m     *placement.Map
	nodes []string
}

// preferred returns the result of preferredReplicas for this node.
func (svc *Service) preferred(m *placement.Map) []string {
	p := svc.preference.Load()
	if p == nil || p.m != m {
		p = &preference{m, preferredReplicas(m, svc.name)}
		svc.preference.Store(p)
	}
	return p.nodes
}

// preferredReplicas returns the node from which reader reads each shard, or "" if it has a replica itself.
//
// The result depends only on the placement, so a repeated query finds its caches on the same nodes. Every node
// makes the choices for all nodes in the same order, and therefore knows the load that the others cause without
// any messages. The goals are, in this order:
//
//  1. A replica in the reader's zone.
//  2. About the same load on all nodes, if they receive the same number of queries.
//  3. Few nodes per reader, because each one costs a request and returns its own copy of most groups.
func preferredReplicas(m *placement.Map, reader string) []string {
	names := append(m.Members(placement.StateMember, placement.StateDraining), reader)
	for _, shard := range m.Shards {
		names = append(names, shard.Replicas...)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	b := &readBalancer{m: m, names: names, replicas: make([][]int, len(m.Shards)), load: make([]int, len(names))}
	for s, shard := range m.Shards {
		for _, name := range shard.Replicas {
			node, _ := slices.BinarySearch(names, name)
			b.replicas[s] = append(b.replicas[s], node)
			b.load[node]++
		}
	}
	for node := 0; ; node++ {
		if chosen := b.choose(node); names[node] == reader {
			return chosen
		}
	}
}

// readBalancer is the state of preferredReplicas. It identifies a node by its index in names.
type readBalancer struct {
	m        *placement.Map
	names    []string
	replicas [][]int // by shard
	load     []int   // by node: the shards that it reads if each node runs one query
}

// candidates returns the replicas that a node may choose for a shard.
func (b *readBalancer) candidates(reader, shard int) []int {
	all := b.replicas[shard]
	if slices.Contains(all, reader) {
		return nil
	}
	near := slices.DeleteFunc(slices.Clone(all), func(node int) bool { return !b.m.SameZone(b.names[reader], b.names[node]) })
	if len(near) > 0 {
		return near
	}
	return all
}

// choose assigns the remote shards of one reader. It repeatedly takes the node that can serve the most of the
// remaining shards without exceeding the mean load.
func (b *readBalancer) choose(reader int) []string {
	candidates := make([][]int, len(b.replicas)) // by shard
	offers := make([][]int, len(b.names))        // by node: the unassigned shards for which it is a candidate
	for s := range candidates {
		candidates[s] = b.candidates(reader, s)
		for _, node := range candidates[s] {
			offers[node] = append(offers[node], s)
		}
	}
	meanLoad := len(b.replicas)
	share := func(node int) int { return min(len(offers[node]), meanLoad-b.load[node]) }
	chosen := make([]string, len(b.replicas))
	for {
		best := -1
		for node := range offers {
			if len(offers[node]) > 0 && (best < 0 || cmp.Or(share(node)-share(best), b.load[best]-b.load[node]) > 0) {
				best = node
			}
		}
		if best < 0 {
			return chosen
		}
		for range max(1, share(best)) {
			s := offers[best][0]
			chosen[s] = b.names[best]
			b.load[best]++
			for _, node := range candidates[s] {
				offers[node] = slices.DeleteFunc(offers[node], func(other int) bool { return other == s })
			}
		}
	}
}
