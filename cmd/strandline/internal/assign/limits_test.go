package assign

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// measure makes the nodes report that each unit needs 100 bytes of a capacity.
func (n *network) measure(capacity int64) {
	n.measureNodes(capacity, slices.Collect(maps.Keys(n.members))...)
}

// measureNodes is like measure, for only some of the nodes.
func (n *network) measureNodes(capacity int64, names ...string) {
	for _, name := range names {
		sizes := map[uint64]int64{}
		for id := range n.grants(name) {
			sizes[id] = 100
		}
		n.work(name).SetMemory(sizes, capacity)
	}
	time.Sleep(time.Second)
}

// The units need 75% of the memory of two nodes.
func TestRollingChangeStaysWithinCapacity(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n.measure(2000)
		n.work("n3").Offer(offers(2), nil)
		n.after(time.Second, "15 15 0")
		n.measure(2000)

		n.set("n2", "down")
		time.Sleep(2 * minLease)
		n.after(0, "20 0 10")

		n.work("n2").Offer(offers(2), nil)
		n.set("n2", "")
		n.after(time.Minute, "0 15 15")
	})
}

func TestUnhealthyNodeKeepsWhatDoesNotFitElsewhere(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n.measure(2000)
		n.penalize("n1", 1, 1)
		n.penalize("n2", 1, 1)
		n.after(time.Minute, "5 5 20")
	})
}

func TestUnknownCapacityIsAssumedToEqualTheOthers(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n.measureNodes(2000, "n1", "n2")
		n.penalize("n1", 1, 1)
		n.penalize("n2", 1, 1)
		n.after(time.Minute, "5 5 20")
	})
}

func TestUnitsThatFitNowhereHaveOneOwner(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n.measure(1200)
		n.set("n3", "down")
		time.Sleep(2 * minLease)
		n.after(0, "15 15 0")
		n.set("n3", "")
		n.after(2*time.Second, "12 12 6")
	})
}

// The operator's rules must not go to a node without Alertmanager because a team's rules have filled the others.
func TestUnitWithoutMemoryStaysOnFullNode(t *testing.T) {
	share := newShare(map[uint64]uint64{1: 1, 2: 1, 3: 1}, 0, nil, nil)
	nodes := []*node{{name: "full", share: share, capacity: 10}, {name: "sick", share: share, capacity: 10, fitness: fitness{penalty: 1}}}
	units := plan(nodes, "full", map[uint64]unit{1: {owner: "full", size: 20}, 2: {owner: "full", size: noMemory}, 3: {owner: "sick", size: noMemory}})
	require.Equal(t, "full", units[2].owner)
	require.Equal(t, "full", units[3].owner)
}

func TestUnreachableUnitsMove(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		blocked := slices.Collect(maps.Keys(n.grants("n3")))
		n.work("n3").SetUnreachable(blocked)
		time.Sleep(time.Minute)
		require.Empty(t, n.grants("n3"), "it must not try the other units either")
		require.Equal(t, testUnits, len(n.grants("n1"))+len(n.grants("n2")))

		n.work("n1").SetUnreachable(blocked)
		n.work("n2").SetUnreachable(blocked)
		time.Sleep(time.Minute)
		for _, id := range blocked {
			require.Equal(t, 1, n.owners(id), "a unit that no node reaches")
		}
		for name := range n.members {
			n.work(name).SetUnreachable(nil)
		}
		n.after(time.Minute, "10 10 10")
	})
}

// fleet is the state of some nodes that all offer the same units, in various versions.
type fleet struct {
	costs, sizes []float64 // by unit
	nodes        []node    // without their offers and running units
	versions     []uint64  // by node
	leader       string
}

// randomFleet returns three to nine nodes whose capacity is between 0.8 and 3 times the size of their units.
func randomFleet(rng *rand.Rand) *fleet {
	f := &fleet{nodes: make([]node, 3+rng.IntN(7)), leader: "n1"}
	var total float64
	for range 10 * len(f.nodes) {
		size := float64(2 + rng.IntN(1+rng.IntN(1000)))
		f.sizes = append(f.sizes, size)
		f.costs = append(f.costs, size*float64(1+rng.IntN(4)))
		total += size
	}
	meanCapacity := total / float64(len(f.nodes)) * (0.8 + 2.2*rng.Float64())
	for i := range f.nodes {
		f.nodes[i] = node{name: fmt.Sprint("n", i+1), settled: true, capacity: meanCapacity * (0.5 + rng.Float64())}
	}
	f.versions = make([]uint64, len(f.nodes))
	return f
}

// disturb changes the version and the health of some nodes.
func (f *fleet) disturb(rng *rand.Rand) {
	for i := range f.nodes {
		f.versions[i] = rng.Uint64N(2)
		f.nodes[i].fitness = fitness{penalty: rng.IntN(3) / 2, spared: rng.IntN(8) == 0}
		f.nodes[i].share = share{}
		if rng.IntN(6) == 0 { // The node is suspect, but can run all units.
			f.nodes[i].share[unreachableList] = newList(entries{{key: math.MaxUint64}})
		}
	}
}

// replan returns the plan for the first count nodes, which run the previous one.
func (f *fleet) replan(count int, previous map[uint64]unit) map[uint64]unit {
	var nodes []*node
	for i, n := range f.nodes[:count] {
		offers := map[uint64]uint64{}
		for id := range f.sizes {
			offers[uint64(id)] = f.versions[i]
		}
		running := map[uint64]float64{}
		for id, u := range previous {
			if u.owner == n.name {
				running[id] = u.cost
			}
		}
		n.share = newShare(offers, 0, running, nil)
		n.share[unreachableList] = f.nodes[i].share[unreachableList]
		nodes = append(nodes, &n)
	}
	return plan(nodes, f.leader, previous)
}

// free returns the memory that a plan leaves on the first count nodes.
func (f *fleet) free(count int, units map[uint64]unit) map[string]float64 {
	free := map[string]float64{}
	for _, n := range f.nodes[:count] {
		free[n.name] = n.capacity
	}
	for id, u := range units {
		free[u.owner] -= f.sizes[id]
	}
	return free
}

// No plan exceeds a capacity, except with units that fit nowhere, and the plans stop changing.
func TestPlansRespectCapacity(t *testing.T) {
	outcomes := map[bool]int{} // by whether everything fits
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		f := randomFleet(rng)
		units := map[uint64]unit{}
		for id := range f.sizes {
			units[uint64(id)] = unit{cost: f.costs[id], size: f.sizes[id]}
		}
		for range 4 {
			f.disturb(rng)
			count := len(f.nodes) - rng.IntN(2)
			units = f.settle(t, count, units, seed)

			free := f.free(count, units)
			mostFree := slices.Max(slices.Collect(maps.Values(free)))
			for id, u := range units {
				require.False(t, free[u.owner] < 0 && f.sizes[id] <= mostFree, "seed %d: unit %d overloads %s, but fits elsewhere", seed, id, u.owner)
				owner := slices.IndexFunc(f.nodes[:count], func(n node) bool { return n.name == u.owner })
				require.Equal(t, f.versions[owner], u.version, "seed %d: the owner must be able to start unit %d", seed, id)
			}
			outcomes[slices.Min(slices.Collect(maps.Values(free))) >= 0]++
		}
	}
	require.Greater(t, outcomes[true], 400)
	require.Greater(t, outcomes[false], 40)
}

// settle repeats replan until the result is stable. No step may move a running unit to a node in which it does not fit.
func (f *fleet) settle(t *testing.T, count int, units map[uint64]unit, seed uint64) map[uint64]unit {
	for round := range 30 {
		next := f.replan(count, units)
		require.Len(t, next, len(f.sizes), "seed %d", seed)
		if maps.Equal(next, units) {
			return units
		}
		free := f.free(count, next)
		for _, id := range moved(units, next) {
			hadOwner := round > 0
			require.False(t, hadOwner && free[next[id].owner] < 0, "seed %d: unit %d has moved to a full node", seed, id)
		}
		units = next
	}
	require.FailNow(t, "units keep moving", "seed %d", seed)
	return nil
}

func TestSharedProblemMovesNothing(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		f := randomFleet(rng)
		units := map[uint64]unit{}
		for id := range f.sizes {
			units[uint64(id)] = unit{cost: f.costs[id], size: f.sizes[id]}
		}
		units = f.settle(t, len(f.nodes), units, seed)
		for i := range f.nodes {
			f.nodes[i].fitness.penalty = 1
			f.versions[i] = 1
		}
		require.Empty(t, moved(units, f.replan(len(f.nodes), units)), "seed %d", seed)
	}
}

// The coordinator lists the nodes by name, so renaming them reorders the list. That may break ties between new owners
// differently, but it must not take a unit from any node.
func TestRenamingMovesNothing(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		f := randomFleet(rng)
		f.disturb(rng)
		units := map[uint64]unit{}
		for id := range f.sizes {
			units[uint64(id)] = unit{cost: f.costs[id], size: f.sizes[id]}
		}
		units = f.settle(t, len(f.nodes), units, seed)

		renamed := &fleet{costs: f.costs, sizes: f.sizes}
		names := map[string]string{}
		for position, i := range rng.Perm(len(f.nodes)) {
			n := f.nodes[i]
			n.name = f.nodes[position].name
			names[f.nodes[i].name] = n.name
			renamed.nodes = append(renamed.nodes, n)
			renamed.versions = append(renamed.versions, f.versions[i])
		}
		renamed.leader = names[f.leader]
		for id, u := range units {
			u.owner = names[u.owner]
			units[id] = u
		}
		require.Empty(t, moved(units, renamed.replan(len(f.nodes), units)), "seed %d", seed)
	}
}
