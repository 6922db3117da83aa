package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// uniformSpace returns the arguments of Replace for shards of equal size and nodes with ample space.
func (m *Map) uniformSpace() (sizes map[int]int64, spare map[string]int64) {
	sizes, spare = map[int]int64{}, map[string]int64{}
	for i := range m.Shards {
		sizes[i] = 1
	}
	for name := range m.Nodes {
		spare[name] = 1 << 40
	}
	return sizes, spare
}

// stoppingPairs fails every pair of nodes in turn, and counts those after which some shard has no quorum.
func (m *Map) stoppingPairs() (n int) {
	members := m.Members(StateMember)
	for i, a := range members {
		for _, b := range members[:i] {
			if slices.ContainsFunc(m.Shards, func(s ShardRecord) bool { return len(without(s.Replicas, a, b)) < 2 }) {
				n++
			}
		}
	}
	return n
}

// replicaRange returns the minimum and maximum number of replicas per member.
func (m *Map) replicaRange() (lowest, highest int) {
	var counts []int
	for _, name := range m.Members(StateMember) {
		counts = append(counts, m.Replicas(name))
	}
	return slices.Min(counts), slices.Max(counts)
}

// TestPairsAtThirtyNodes reaches 30 nodes by a bootstrap or by growth, and then replaces nodes and splits shards.
//
//tier:long
func TestPairsAtThirtyNodes(t *testing.T) {
	const nodes, allowed = 30, 30 * 29 / 2 * 7 / 100
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 2))
		zones := strings.Repeat([]string{"-", "abc", "abcde", "aab"}[seed%4], nodes)[:nodes]
		m := newMap(64<<rng.IntN(3), zones[:3+rng.IntN(nodes-2)])
		for len(m.Nodes) < nodes {
			m.join(strings.Trim(zones[len(m.Nodes):][:1], "-"), 0)
			if rng.IntN(3) == 0 {
				m.rebalance(t)
			}
		}
		check := func(step string) {
			t.Helper()
			m.rebalance(t)
			require.LessOrEqual(t, m.stoppingPairs(), allowed, "seed %d, after %s", seed, step)
			require.Equal(t, m.stoppingPairs(), m.criticalPairs())
			lowest, highest := m.replicaRange()
			require.LessOrEqual(t, highest-lowest, 1, "seed %d, after %s", seed, step)
		}
		check("the growth")
		for range 3 {
			name := m.Members(StateMember)[rng.IntN(nodes)]
			sizes, spare := m.uniformSpace()
			m.apply(t, Replace(m, name, sizes, spare, nil, nil))
			m.Nodes[name] = NodeRecord{Name: name, State: StateRemoved}
			m.join(m.Zone(name), 0)
			check("a replacement")
		}
		for _, parent := range slices.Clone(m.Shards) {
			m.Shards = append(m.Shards, ShardRecord{Replicas: slices.Clone(parent.Replicas)})
		}
		check("a split")
	}
}

// TestCopysetMoves produces the table in ../DESIGN.md when it is run with -v.
//
//tier:long
func TestCopysetMoves(t *testing.T) {
	for _, tc := range []struct {
		nodes, shards int
		zones         string
	}{{6, 32, "-"}, {12, 64, "-"}, {30, 128, "-"}, {30, 128, "abc"}, {99, 1024, "-"}, {99, 1024, "abc"}} {
		zones := strings.Repeat(tc.zones, tc.nodes+3)
		m := newMap(tc.shards, zones[:tc.nodes])
		dispersed, err := (&Request{FewestMoves: true}).Propose(m)
		require.NoError(t, err)
		m.apply(t, dispersed.Moves)
		report := fmt.Sprintf("%d nodes, zones %s: %d pairs without copysets", tc.nodes, tc.zones, m.criticalPairs())
		moves := m.rebalance(t)
		require.Equal(t, tc.nodes, m.criticalPairs())
		require.Less(t, moves, 2*tc.shards, "on average, each shard keeps more than one replica")
		report += fmt.Sprintf(", %d with them, after %d%% of the replicas moved", m.criticalPairs(), 100*moves/(Replication*tc.shards))

		for _, added := range []int{1, 3} {
			grown := m.clone()
			share := 0.0
			for i := range added {
				share = grown.share(grown.join(strings.Trim(zones[i:][:1], "-"), 0))
			}
			moved := float64(grown.rebalance(t)) / (share * float64(added))
			require.Less(t, moved, map[int]float64{1: 2.2, 3: 1.15}[added], report)
			report += fmt.Sprintf("; %d more: %.2f times their share moves, %d pairs", added, moved, grown.criticalPairs())
		}
		t.Log(report)
	}
}

func (m *Map) clone() *Map {
	c := newMap(len(m.Shards), "")
	for name := range m.Nodes {
		c.Nodes[name] = m.Nodes[name]
		c.Topology[name] = m.Topology[name]
	}
	for i := range m.Shards {
		c.Shards[i].Replicas = slices.Clone(m.Shards[i].Replicas)
	}
	return c
}

func TestDrainAndHealingAddFewPairs(t *testing.T) {
	for _, zones := range []string{"---", "abc"} {
		m := newMap(256, strings.Repeat(zones, 10))
		m.rebalance(t)
		_, before := m.replicaRange()
		sizes, spare := m.uniformSpace()
		healing := Replace(m, "n1", sizes, spare, nil, nil)
		m.Nodes["n1"] = NodeRecord{Name: "n1", State: StateDraining}
		for _, moves := range [][]Move{healing, movesOff(t, m, "n1")} {
			after := m.after(moves)
			require.Len(t, moves, m.Replicas("n1"))
			require.LessOrEqual(t, after.stoppingPairs(), 40)
			_, highest := after.replicaRange()
			require.LessOrEqual(t, highest, before*5/4)
		}
	}
}

// TestCopysetsKeepBalance compares random clusters with the result of a rebalance that forms no copysets.
//
//tier:long
func TestCopysetsKeepBalance(t *testing.T) {
	imbalance := func(m *Map) (sum float64) {
		for name := range m.Nodes {
			sum += float64(m.Replicas(name)*m.Replicas(name)) / float64(m.Weight(name))
		}
		return sum
	}
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 3))
		zones := []string{"a", "b", "c", "", "d", "e"}[:1+rng.IntN(6)]
		weights := 1 + rng.IntN(4)
		m := newMap(1+rng.IntN(100), "aaa")
		for range 3 + rng.IntN(20) {
			m.join(zones[rng.IntN(len(zones))], 100<<rng.IntN(weights))
		}
		p, err := (&Request{FewestMoves: true}).Propose(m)
		require.NoError(t, err)
		dispersed := m.after(p.Moves)
		m.rebalance(t)
		require.LessOrEqual(t, imbalance(m), imbalance(dispersed)+1e-9, "seed %d", seed)
		require.LessOrEqual(t, m.criticalPairs(), dispersed.criticalPairs(), "seed %d", seed)
	}
}

// The expected placement is that of the released version. Nodes that disagree would bootstrap different Raft groups.
func TestBootstrapPlacementIsFixed(t *testing.T) {
	require.Equal(t, "[[n3 n5 n6] [n1 n4 n6] [n1 n5 n6] [n1 n2 n3] [n1 n2 n4] [n2 n3 n4] [n2 n5 n6] [n1 n3 n4]]", fmt.Sprint(Rendezvous([]string{"n1", "n2", "n3", "n4", "n5", "n6"}, 8)))
}
