package reads

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/placement"
)

// randomPlacement gives each shard three replicas, in different zones if there are three. Each goes to one of the nodes
// that have the fewest.
func randomPlacement(rng *rand.Rand, nodes, shards int, zoned bool) *placement.Map {
	m := &placement.Map{Nodes: map[string]placement.NodeRecord{}, Shards: make([]placement.ShardRecord, shards)}
	m.Topology = map[string]placement.Topology{}
	for i := range nodes {
		m.Nodes[fmt.Sprint("n", i)] = placement.NodeRecord{State: placement.StateMember}
		if zoned {
			m.Topology[fmt.Sprint("n", i)] = placement.Topology{Zone: fmt.Sprint("z", i%3)}
		}
	}
	names := m.Members(placement.StateMember)
	for s := range m.Shards {
		rng.Shuffle(nodes, func(i, k int) { names[i], names[k] = names[k], names[i] })
		slices.SortStableFunc(names, func(a, b string) int { return m.Replicas(a) - m.Replicas(b) })
		for _, name := range names {
			if replicas := m.Shards[s].Replicas; len(replicas) < 3 && m.InZoneOf(name, replicas) == 0 {
				m.Shards[s].Replicas = append(replicas, name)
			}
		}
	}
	return m
}

//tier:long
func TestPreferredReplicas(t *testing.T) {
	for _, c := range []struct {
		nodes, shards int
		zoned         bool
	}{{4, 8, false}, {6, 8, false}, {6, 32, false}, {6, 32, true}, {12, 64, false}, {12, 64, true}, {30, 128, false}, {30, 128, true}} {
		for seed := range uint64(5) {
			m := randomPlacement(rand.New(rand.NewPCG(seed, 0)), c.nodes, c.shards, c.zoned)
			load := map[string]int{}
			for reader := range m.Nodes {
				for s, name := range preferredReplicas(m, reader) {
					require.Equal(t, m.Shards[s].On(reader), name == "")
					if name == "" {
						name = reader
					}
					require.True(t, m.Shards[s].On(name))
					require.True(t, !c.zoned || m.SameZone(reader, name))
					load[name]++
				}
			}
			require.LessOrEqual(t, float64(slices.Max(slices.Collect(maps.Values(load)))), 1.25*float64(c.shards), "%+v, seed %d: %v", c, seed, load)
		}
	}
}

// TestPreferredReplicasOfCopysets checks that each node uses one node of the other copyset, which no other node uses.
func TestPreferredReplicasOfCopysets(t *testing.T) {
	m := &placement.Map{}
	for range 4 {
		m.Shards = append(m.Shards, placement.ShardRecord{Replicas: []string{"a", "b", "c"}}, placement.ShardRecord{Replicas: []string{"f", "e", "d"}})
	}
	for reader, want := range map[string]string{"a": "d", "b": "e", "c": "f", "d": "a", "e": "b", "f": "c"} {
		require.Equal(t, []string{"", want}, slices.Compact(slices.Sorted(slices.Values(preferredReplicas(m, reader)))), reader)
	}
}
