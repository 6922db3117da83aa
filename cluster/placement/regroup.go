package placement

import "slices"

// MinCopysetNodes is the smallest number of members for which a rebalance forms copysets. With fewer, any two sets
// overlap.
const MinCopysetNodes = 2 * Replication

// balanceInCopysets returns a balanced layout in which few pairs of nodes have a shard in common. It moves more
// replicas than balance only if that reduces the number of those pairs. All members must be available.
func (l *layout) balanceInCopysets() *layout {
	best := l.regrouped() // before balance disperses the current sets
	l.balance()
	if len(l.shared) <= len(best.shared) {
		best = l
	}
	for { // until another rebalance would have no moves
		next := best.regrouped()
		if len(next.shared) >= len(best.shared) {
			return best
		}
		best = next
	}
}

// regrouped returns a balanced layout whose copysets resemble those of l.
func (l *layout) regrouped() *layout {
	sets := newSetPlanner(l).copysets()
	kept := make([][]int, len(l.shards))
	for s := range kept {
		kept[s] = make([]int, len(sets))
		for i, set := range sets {
			for _, node := range set.nodes {
				if l.m.Shards[s].On(l.members[node]) {
					kept[s][i]++
				}
			}
		}
	}
	next := *l
	next.reset()
	for s, i := range assignSets(sets, kept) {
		for _, node := range sets[i].nodes {
			next.add(s, l.members[node])
		}
	}
	return &next
}

// assignSets returns the index of each shard's set, so that few replicas move. kept[s][i] is the number of replicas
// of shard s that stay in place with set i.
func assignSets(sets []copyset, kept [][]int) []int {
	assigned := slices.Repeat([]int{-1}, len(kept))
	used := make([]int, len(sets))
	for replicas := Replication; replicas >= 0; replicas-- {
		for s := range kept {
			for i, set := range sets {
				if assigned[s] < 0 && kept[s][i] == replicas && used[i] < set.shards {
					assigned[s] = i
					used[i]++
				}
			}
		}
	}
	for improved := true; improved; {
		improved = false
		for a := range assigned {
			for b := range a {
				if i, k := assigned[a], assigned[b]; kept[a][k]+kept[b][i] > kept[a][i]+kept[b][k] {
					assigned[a], assigned[b] = k, i
					improved = true
				}
			}
		}
	}
	return assigned
}

// nodePair is two node names in ascending order.
type nodePair [2]string

func pairOf(a, b string) nodePair { return nodePair{min(a, b), max(a, b)} }

// criticalPairs returns the number of pairs of nodes that have a shard in common. The failure of such a pair costs a
// shard of three replicas its quorum.
func (m *Map) criticalPairs() int { return len(newLayout(m, &Request{}).shared) }
