package assign

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/topology"
)

// ruleGroups returns the number of rule groups that each node runs.
func (n *network) ruleGroups() string {
	var counts []any
	for _, name := range []string{"n1", "n2", "n3"} {
		count := 0
		for id := range uint64(testUnits) {
			if n.members[name].Work(RuleGroups).Grant(id) != 0 {
				count++
			}
		}
		counts = append(counts, count)
	}
	return fmt.Sprint(counts...)
}

func (n *network) offerRuleGroups() {
	for _, m := range n.members {
		m.Work(RuleGroups).Offer(offers(1), nil)
	}
}

func TestWorkGoesToLowestPenalty(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n.offerRuleGroups()
		n.penalize("n3", 0, 1) // it cannot reach Alertmanager
		n.after(time.Second, "10 10 10")
		require.Equal(t, "15 15 0", n.ruleGroups())

		n.penalize("n1", 2, 2) // the leader
		n.after(time.Second, "0 15 15")
		require.Equal(t, "0 30 0", n.ruleGroups())

		n.penalize("n2", 2, 2)
		n.after(time.Second, "0 0 30")
		require.Equal(t, "0 0 30", n.ruleGroups(), "the least severe problem")

		n.penalize("n3", 2, 2)
		n.after(time.Minute, "10 10 10")

		n.penalize("n1", 0, 0)
		n.work("n1").Offer(nil, nil)
		n.after(2*time.Second, "0 15 15") // the healthy node cannot run them
	})
}

func TestSlowNodeDelaysNoRound(t *testing.T) {
	for _, fault := range []string{"delayed", "slow", "partitioned"} {
		simulate(t, func(t *testing.T, n *network) {
			n.set("n3", fault)
			time.Sleep(settleTime)
			n.locked(func() { clear(n.reports) })
			time.Sleep(time.Minute)
			n.locked(func() { require.InDelta(t, int(time.Minute/roundInterval), n.reports["n2"], 1, fault) })
			n.set("n3", "")
			time.Sleep(settleTime)
		})
	}
}

func TestSlowNodeHandsOverInOrder(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		before := n.grants("n3")
		n.set("n3", "delayed")
		time.Sleep(time.Minute)
		n.elect("n2")
		n.after(time.Minute, "10 10 10")
		require.Equal(t, before, n.grants("n3"), "a slow node keeps its lease")

		n.penalize("n3", 1, 1)
		for range 100 {
			time.Sleep(50 * time.Millisecond)
			synctest.Wait()
			require.LessOrEqual(t, len(n.grants("n1"))+len(n.grants("n2"))+len(n.grants("n3")), testUnits, "a unit has two owners")
		}
		n.after(0, "15 15 0")
		n.set("n3", "")
		time.Sleep(requestTimeout)
	})
}

func TestIncompleteSourceIsNoEvidence(t *testing.T) {
	const source, stray = 7, testUnits
	units := []uint64{0, 1, 2, 3, 4, 5}
	others := offers(1)
	for _, id := range units {
		delete(others, id)
	}
	simulate(t, func(t *testing.T, n *network) {
		all := offers(1)
		all[stray] = 1
		n.work("n3").Offer(all, map[uint64]topology.Source{source: {Units: units}})
		for _, name := range []string{"n1", "n2"} { // the leader and a majority
			n.work(name).Offer(others, map[uint64]topology.Source{source: {Incomplete: true}})
		}
		time.Sleep(time.Minute)
		for _, id := range units {
			require.NotZero(t, n.work("n3").Grant(id), "the only node that has discovered unit %d must run it", id)
		}
		require.Zero(t, n.work("n3").Grant(stray), "the majority must still outvote a unit of another source")

		for _, name := range []string{"n1", "n2"} {
			n.work(name).Offer(others, map[uint64]topology.Source{source: {}})
		}
		time.Sleep(2 * time.Second)
		for _, id := range units {
			require.Zero(t, n.work("n3").Grant(id), "the majority has synchronized without unit %d", id)
		}
	})
}

func TestUnsynchronizedNodesAreNoEvidence(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		id, grant := firstGrant(n.grants("n3"))
		for _, name := range []string{"n1", "n2"} { // the leader and a majority
			n.set(name, "unsynchronized")
			time.Sleep(checkInterval)
			n.work(name).Offer(nil, nil)
		}
		n.after(time.Minute, "0 0 30")
		require.Equal(t, grant, n.work("n3").Grant(id))
		for _, name := range []string{"n1", "n2"} {
			gone, err := n.work(name).Confirm(t.Context(), id, grant)
			require.NoError(t, err)
			require.False(t, gone)
		}

		n.set("n3", "inbound") // no node that the leader reaches knows the units
		time.Sleep(2 * minLease)
		_, err := n.work("n3").Confirm(t.Context(), id, grant)
		require.ErrorIs(t, err, errUndecided)

		n.set("n3", "unsynchronized") // another provider never synchronizes
		n.after(time.Second, "0 0 30")
		n.work("n3").Offer(nil, nil)
		time.Sleep(time.Second)
		gone, err := n.work("n3").Confirm(t.Context(), id, grant)
		require.NoError(t, err)
		require.True(t, gone, "the node has seen the removal itself")
	})
}

func TestStartingNodeTakesNoRunningWork(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n.set("n3", "down")
		time.Sleep(2 * minLease)
		n.set("n3", "starting")
		n.after(time.Minute, "15 15 0")
		n.set("n3", "unsynchronized") // like the others, it has a provider that fails
		n.after(2*time.Second, "10 10 10")
	})
}

func TestFenceCoversClockOfPreviousOwner(t *testing.T) {
	const ahead = 1900 * time.Millisecond
	for name, handOver := range map[string]func(*network){
		"unhealthy": func(n *network) { n.penalize("n1", 1, 1) },
		"the leader fails": func(n *network) {
			n.set("n1", "down")
			n.elect("n2")
		},
	} {
		simulate(t, func(t *testing.T, n *network) {
			n.setClock("n1", ahead)
			time.Sleep(time.Second)
			id, _ := firstGrant(n.grants("n1"))
			handOver(n)
			for n.work("n2").Grant(id)+n.work("n3").Grant(id) == 0 {
				time.Sleep(time.Millisecond)
			}
			second, _ := n.work("n2").Fence(id)
			third, _ := n.work("n3").Fence(id)
			require.InDelta(t, time.Now().Add(ahead).UnixMilli(), max(second, third), 1, name)
		})
	}
}

func TestReplacedOwnerIsNotConfirmed(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		id, grant := firstGrant(n.grants("n3"))
		n.set("n3", "inbound")
		overlaps := 0
		for n.work("n3").Grant(id) != 0 {
			time.Sleep(10 * time.Millisecond)
			synctest.Wait()
			replaced := n.work("n1").Grant(id)+n.work("n2").Grant(id) != 0
			confirmed, err := n.work("n3").Confirm(t.Context(), id, grant)
			require.NoError(t, err)
			require.Equal(t, !replaced, confirmed)
			if replaced {
				overlaps++
			}
		}
		require.Greater(t, overlaps, 1)
	})
}

// A leader that cannot reach one node replaces it, and then loses the leadership because of that link.
func TestReplacedOwnerIsNotConfirmedUnderTheNextLeader(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n.elect("n2")
		n.after(2*time.Second, "10 10 10")
		id, grant := firstGrant(n.grants("n1"))
		n.set("n1", "inbound")
		for n.work("n2").Grant(id)+n.work("n3").Grant(id) == 0 {
			time.Sleep(10 * time.Millisecond)
		}
		require.Equal(t, grant, n.work("n1").Grant(id))
		n.elect("n3")
		n.set("n1", "")
		for range 200 {
			confirmed, err := n.work("n1").Confirm(t.Context(), id, grant)
			require.True(t, !confirmed || err != nil, "the replaced owner may store a scrape")
			time.Sleep(10 * time.Millisecond)
		}
		n.after(time.Second, "0 15 15")
	})
}
