package assign

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// constrainedCluster has a few units of very different costs, of which some cannot move freely.
type constrainedCluster struct {
	nodes    int
	costs    []float64
	sizes    []float64
	capacity float64
	pinned   map[uint64]bool // only n1 offers these units
}

func randomConstrainedCluster(rng *rand.Rand) constrainedCluster {
	c := constrainedCluster{nodes: 2 + rng.IntN(4), pinned: map[uint64]bool{}}
	pinnedShare := float64(rng.IntN(2)) / 4

	var totalSize float64
	for id := range uint64(3 + rng.IntN(10)) {
		c.costs = append(c.costs, math.Round(math.Pow(100, rng.Float64())))
		c.sizes = append(c.sizes, math.Round(100*math.Pow(100, rng.Float64())))
		c.pinned[id] = rng.Float64() < pinnedShare
		totalSize += c.sizes[id]
	}

	fill := 0.1 + 0.85*rng.Float64()
	c.capacity = totalSize / float64(c.nodes) / fill
	return c
}

// replan returns the plan for nodes that run the previous one.
func (c constrainedCluster) replan(previous map[uint64]unit) map[uint64]unit {
	var common entries
	for id := range uint64(len(c.costs)) {
		if !c.pinned[id] {
			common = append(common, entry{id, 1})
		}
	}

	nodes := equalNodes(c.nodes, c.costs, previous)
	for i, n := range nodes {
		n.capacity = c.capacity
		if i > 0 {
			n.share[offerList] = newList(common)
		}
	}
	return plan(nodes, "n1", previous)
}

// converges reports whether a plan equals its predecessor, after the units have started on random nodes.
func (c constrainedCluster) converges(rng *rand.Rand) bool {
	units := map[uint64]unit{}
	for id, size := range c.sizes {
		units[uint64(id)] = unit{owner: fmt.Sprint("n", 1+rng.IntN(c.nodes)), size: size}
	}

	for range 20 {
		next := c.replan(units)
		if maps.Equal(next, units) {
			return true
		}
		units = next
	}
	return false
}

// Each move causes another plan, so a cycle would move its units twice per second, and they would never run.
//
//tier:long
func TestPlansConverge(t *testing.T) {
	for seed := range uint64(30_000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		c := randomConstrainedCluster(rng)
		require.True(t, c.converges(rng), "seed %d: units keep moving in %+v", seed, c)
	}
}

// A large unit moves to n1 to displace the second one, which no other node offers.
func TestDisplacementOfAPinnedUnitConverges(t *testing.T) {
	c := constrainedCluster{nodes: 3, costs: []float64{59, 42, 76, 52, 82}, sizes: make([]float64, 5), pinned: map[uint64]bool{1: true}}
	for seed := range uint64(20) {
		require.True(t, c.converges(rand.New(rand.NewPCG(seed, 0))), "seed %d", seed)
	}
}
