package assign

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/topology"
)

// smallMessage is a size that only messages without complete lists stay below.
const smallMessage = 500

func noKnownList(int, int, uint64) (list, bool) { return list{}, false }

// offerTargets makes all nodes offer the units with the IDs from first to last, which one source has discovered.
func (n *network) offerTargets(first, last uint64) {
	versions := map[uint64]uint64{}
	for id := first; id <= last; id++ {
		versions[id] = 1
	}
	sources := map[uint64]topology.Source{7: {Units: slices.Sorted(maps.Keys(versions))}}
	for name := range n.members {
		n.work(name).Offer(versions, sources)
	}
}

// owners returns the number of nodes that run a unit.
func (n *network) owners(id uint64) (count int) {
	for name := range n.members {
		if n.work(name).Grant(id) != 0 {
			count++
		}
	}
	return count
}

// largestMessage returns the size of the largest message that follows a change within two seconds.
func (n *network) largestMessage(change func()) (size int) {
	n.locked(func() { n.largest = 0 })
	change()
	time.Sleep(2 * time.Second)
	n.locked(func() { size = n.largest })
	return size
}

func TestOnlyChangesAreSent(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		require.Greater(t, n.largestMessage(func() { n.offerTargets(0, 1999) }), 2000*entrySize)

		require.Less(t, n.largestMessage(func() { n.offerTargets(0, 2000) }), smallMessage, "a new target")
		require.Equal(t, 1, n.owners(2000))
		require.Less(t, n.largestMessage(func() { n.offerTargets(1, 2000) }), smallMessage, "a removed target")
		require.Zero(t, n.owners(0))
		require.Less(t, n.largestMessage(func() { n.elect("n2") }), 2000*entrySize, "a new leader needs only the running units")
		require.Equal(t, 1, n.owners(2000))
	})
}

// setCosts sets the cost of all units that a node runs.
func (n *network) setCosts(name string, cost float64) {
	costs := map[uint64]float64{}
	for id := range n.grants(name) {
		costs[id] = cost
	}
	n.work(name).SetCosts(costs)
}

func TestCostsAreReportedPeriodically(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		for name, cost := range map[string]float64{"n1": 4, "n2": 1, "n3": 1} {
			n.setCosts(name, cost)
		}
		n.after(time.Second, "10 10 10")
		time.Sleep(costInterval)
		require.Less(t, len(n.grants("n1")), 8)
	})
}

// A unit whose cost depended on its owner could move back and forth with each plan.
func TestReturningUnitKeepsItsLatestCost(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n.set("n2", "draining")
		n.set("n3", "draining")
		n.after(2*time.Second, "30 0 0")
		n.setCosts("n1", 4)
		time.Sleep(costInterval + time.Second)

		n.set("n1", "draining")
		n.set("n2", "")
		n.after(2*time.Second, "0 30 0")
		n.setCosts("n2", 1)
		time.Sleep(costInterval + time.Second)

		n.set("n1", "")
		n.set("n2", "draining")
		n.after(2*time.Second, "30 0 0")
		units := n.members["n1"].decision.Load().units[Targets]
		require.Len(t, units, testUnits)
		for id, u := range units {
			require.Equal(t, 1.0, u.cost, "unit %d", id)
		}
	})
}

// TestDeltasReproduceLists changes a list at random, while reports are lost and the receiver's list is replaced.
func TestDeltasReproduceLists(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	versions := map[uint64]uint64{}
	var sender history
	var received list
	counts := map[bool]int{} // by delta.Full
	for range 2000 {
		for range rng.IntN(4) {
			versions[rng.Uint64N(50)] = rng.Uint64N(3)
			delete(versions, rng.Uint64N(100))
		}
		want := newShare(versions, 0, nil, nil)[offerList]
		sender.add(want)
		switch rng.IntN(10) {
		case 0, 1, 2, 3:
			continue
		case 4:
			received = newList(entries{{rng.Uint64(), 1}})
		}
		text, err := json.Marshal(sender.since(received.digest))
		require.NoError(t, err)
		var d *delta
		require.NoError(t, json.Unmarshal(text, &d))
		if d != nil {
			counts[d.Full]++
			received, err = d.apply(received)
			require.NoError(t, err)
		}
		require.Equal(t, want, received)
	}
	require.Greater(t, counts[true], 100, "full deltas")
	require.Greater(t, counts[false], 100, "partial deltas")
}

func TestInvalidDeltaCausesResynchronization(t *testing.T) {
	m := New(Options{Cluster: endpoint{&network{}, "n1"}})
	m.Work(Targets).Offer(offers(1), nil)
	p := &peer{}
	p.receive(response{report: m.report(reportQuery{})}, noKnownList)
	require.Equal(t, m.shares(), p.shares)

	before := p.shares
	changed := offers(1)
	changed[0] = 2
	m.Work(Targets).Offer(changed, nil)
	r := m.report(reportQuery{Bases: digestsOf(p.shares)})
	p.receive(response{report: r}, noKnownList) // with an empty base
	require.True(t, p.resync)
	require.Zero(t, p.token, "the report must not be granted")
	require.Equal(t, before, p.shares)

	p.receive(response{report: m.report(reportQuery{})}, noKnownList)
	require.False(t, p.resync)
	require.Equal(t, m.shares(), p.shares)
}

func FuzzReport(f *testing.F) {
	m := New(Options{Cluster: endpoint{&network{}, "n1"}})
	m.Work(Targets).Offer(offers(1), map[uint64]topology.Source{7: {Units: []uint64{1}, Incomplete: true}})
	valid, err := json.Marshal(m.report(reportQuery{}))
	require.NoError(f, err)
	f.Add(valid)
	f.Add([]byte(`{"Deltas": [[{"Digest": 1, "Add": "AAAA", "Remove": ""}]]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var r response
		if json.Unmarshal(text, &r.report) != nil {
			return
		}
		p := &peer{name: "n1"}
		p.receive(r, noKnownList)
		decide(snapshot{leader: "n1", nodes: [kinds][]*node{{p.node(Targets)}, {p.node(RuleGroups)}}}).moveOf(p)
	})
}
