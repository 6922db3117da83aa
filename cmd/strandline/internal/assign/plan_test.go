package assign

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/topology"
)

// replan returns the plan for n equal nodes that run the previous plan and report the given costs.
func replan(n int, costs []float64, previous map[uint64]unit) map[uint64]unit {
	return plan(equalNodes(n, costs, previous), "n1", previous)
}

// equalNodes returns n nodes that offer one unit per cost, and run the previous plan.
func equalNodes(n int, costs []float64, previous map[uint64]unit) (nodes []*node) {
	offers := map[uint64]uint64{}
	for id := range costs {
		offers[uint64(id)] = 1
	}
	offered := newShare(offers, 0, nil, nil)[offerList]
	running := map[string]map[uint64]float64{}
	for id, u := range previous {
		if running[u.owner] == nil {
			running[u.owner] = map[uint64]float64{}
		}
		running[u.owner][id] = costs[id]
	}
	for i := range n {
		x := &node{name: fmt.Sprint("n", i+1), settled: true}
		x.share = newShare(nil, 0, running[x.name], nil)
		x.share[offerList] = offered
		nodes = append(nodes, x)
	}
	return nodes
}

func converge(t *testing.T, n int, costs []float64, units map[uint64]unit) map[uint64]unit {
	t.Helper()
	for range 10 {
		next := replan(n, costs, units)
		if maps.Equal(next, units) {
			return units
		}
		units = next
	}
	require.FailNow(t, "units keep moving")
	return nil
}

// imbalance returns the load of the busiest node divided by the mean.
func imbalance(n int, costs []float64, units map[uint64]unit) float64 {
	loads, total := map[string]float64{}, 0.0
	for id, u := range units {
		loads[u.owner] += costs[id]
		total += costs[id]
	}
	return slices.Max(slices.Collect(maps.Values(loads))) * float64(n) / total
}

func moved(before, after map[uint64]unit) (ids []uint64) {
	for id, u := range after {
		if before[id].owner != u.owner {
			ids = append(ids, id)
		}
	}
	return ids
}

//tier:long
func TestBalance(t *testing.T) {
	for name, workload := range map[string]func(*rand.Rand) []float64{
		"equal": func(*rand.Rand) []float64 { return slices.Repeat([]float64{1}, 103) },
		"Kubernetes": func(*rand.Rand) []float64 { // API servers, kube-state-metrics, kubelets and pods
			return slices.Concat([]float64{40e3, 40e3, 40e3, 30e3}, slices.Repeat([]float64{4e3}, 10), slices.Repeat([]float64{300}, 200))
		},
		"rule groups": func(rng *rand.Rand) (costs []float64) {
			for range 40 {
				costs = append(costs, math.Pow(30, rng.Float64()))
			}
			return costs
		},
	} {
		worst := 0.0
		for seed := range uint64(50) {
			rng := rand.New(rand.NewPCG(seed, 0))
			costs := workload(rng)
			rng.Shuffle(len(costs), func(i, j int) { costs[i], costs[j] = costs[j], costs[i] })
			for _, initial := range []int{1, 3, 5, 6} {
				units := converge(t, 5, costs, converge(t, initial, costs, nil))
				require.Len(t, units, len(costs))
				worst = max(worst, imbalance(5, costs, units))
			}
		}
		t.Logf("%s: the busiest node has at most %.2f times the mean load", name, worst)
		require.LessOrEqual(t, worst, 1.3, name)
	}
}

func TestFewUnitsMove(t *testing.T) {
	costs := slices.Repeat([]float64{1}, 100)
	before := converge(t, 5, costs, nil)
	lost := moved(before, converge(t, 4, costs, before))
	require.Len(t, lost, 20)
	for _, id := range lost {
		require.Equal(t, "n5", before[id].owner)
	}
	require.LessOrEqual(t, len(moved(before, converge(t, 6, costs, before))), 17)

	rng := rand.New(rand.NewPCG(1, 1))
	for range 20 {
		for i := range costs {
			costs[i] = 0.85 + 0.3*rng.Float64()
		}
		require.Empty(t, moved(before, replan(5, costs, before)), "noise")
	}
}

func TestElection(t *testing.T) {
	// Each digit is a node's version of the unit, and - means that it lacks the unit. On an unsynchronized
	// node, a is version 1, and ? means that it lacks the unit. The first node leads.
	for offers, candidates := range map[string]string{
		"111": "012", "11-": "01", "-11": "12", "211": "12", "112": "01", "123": "0", "12": "0", "-1": "1",
		"1--": "0", "-1-": "", "-11--": "", "31122": "12", "22113": "01",
		"??1": "2", "????1": "4", "?-1": "2", "?--1": "", "aa2": "2", "a12": "01", "?a?": "1",
	} {
		var nodes []*node
		for i, version := range offers {
			nodes = append(nodes, &node{name: fmt.Sprint(i), unsynchronized: version == '?' || version == 'a'})
			if version == 'a' {
				version = '1'
			}
			if version != '-' && version != '?' {
				nodes[i].share = newShare(map[uint64]uint64{7: uint64(version)}, 0, nil, nil)
			}
		}
		got := ""
		for _, p := range newElection(nodes, "0").run() {
			for _, n := range p.outcome.tiers[0] {
				got += n.name
			}
		}
		require.Equal(t, candidates, got, offers)
	}
}

// A unit can have targets of several jobs, so the version of a node with an incomplete source may lack some.
func TestVersionOfCompleteSourceWins(t *testing.T) {
	partial := newShare(map[uint64]uint64{7: 1}, 0, nil, map[uint64]topology.Source{9: {Incomplete: true}})
	complete := newShare(map[uint64]uint64{7: 2}, 0, nil, map[uint64]topology.Source{9: {Units: []uint64{7}}})
	nodes := []*node{{name: "n1", share: partial}, {name: "n2", share: partial}, {name: "n3", share: complete}}
	require.Equal(t, map[uint64]unit{7: {owner: "n3", version: 2}}, plan(nodes, "n1", nil))
}

// randomCosts returns the costs of targets whose sizes differ by a factor of up to 100.
func randomCosts(targets int) []float64 {
	rng := rand.New(rand.NewPCG(1, 1))
	costs := make([]float64, targets)
	for i := range costs {
		costs[i] = 100 * math.Pow(100, rng.Float64())
	}
	return costs
}

func TestLargePlan(t *testing.T) {
	const nodes = 100
	costs := randomCosts(10_000)
	before := converge(t, nodes, costs, nil)
	require.Len(t, before, len(costs))
	require.LessOrEqual(t, imbalance(nodes, costs, before), tolerance)

	after := converge(t, nodes+1, costs, before)
	require.LessOrEqual(t, imbalance(nodes+1, costs, after), tolerance)
	require.LessOrEqual(t, len(moved(before, after)), 2*len(costs)/nodes, "units that move when a node joins")

	disagreeing := equalNodes(nodes, costs, nil)
	disagreeing[1].share[offerList] = newList(slices.Clone(disagreeing[1].share[offerList].entries[:5000]))
	e := newElection(disagreeing, "n1")
	require.Len(t, e.run(), len(costs))
	require.Len(t, e.outcomes, 2, "the votes are counted once per distinct combination")
}

// BenchmarkPlan measures one decision about 100,000 targets for 100 nodes.
func BenchmarkPlan(b *testing.B) {
	const nodes = 100
	costs := randomCosts(100_000)
	balanced := replan(nodes, costs, replan(nodes, costs, nil))
	run := func(name string, previous map[uint64]unit, input []*node) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				s := snapshot{leader: "n1", previous: [kinds]map[uint64]unit{Targets: previous}}
				for _, n := range input {
					s.nodes[Targets] = append(s.nodes[Targets], new(*n))
				}
				require.Len(b, decide(s).units[Targets], len(costs))
			}
		})
	}
	run("first plan", nil, equalNodes(nodes, costs, nil))
	run("no change", balanced, equalNodes(nodes, costs, balanced))
	run("a node fails", balanced, equalNodes(nodes-1, costs, balanced))

	// Each node lacks other targets, and has one of ten sources incomplete.
	rng := rand.New(rand.NewPCG(2, 2))
	disagreeing := equalNodes(nodes, costs, balanced)
	var discovered entries
	for id := range uint64(len(costs)) {
		discovered = append(discovered, entry{id, id % 10})
	}
	sources := newList(discovered)
	for i, n := range disagreeing {
		n.share[offerList] = newList(slices.DeleteFunc(slices.Clone(n.share[offerList].entries), func(entry) bool { return rng.IntN(1000) == 0 }))
		n.share[sourceList] = sources
		n.share[incompleteList] = newList(entries{{key: uint64(i % 10)}})
	}
	run("all nodes disagree", balanced, disagreeing)
}
