package assign

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// slowPlan is a planning time that exceeds the lease.
const slowPlan = 3 * minLease

func (n *network) setPlanTime(d time.Duration) { n.locked(func() { n.planTime = d }) }

func (n *network) allGrants() []map[uint64]uint64 {
	return []map[uint64]uint64{n.grants("n1"), n.grants("n2"), n.grants("n3")}
}

func TestSlowPlanInterruptsNothing(t *testing.T) {
	for name, leaders := range map[string][]string{"same leader": nil, "new leader": {"n2"}, "same leader in new terms": {"n1", "n1"}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, n *network) {
				before := n.allGrants()
				n.setPlanTime(slowPlan)
				n.offerRuleGroups()
				for _, leader := range leaders {
					time.Sleep(time.Second)
					n.elect(leader)
				}
				n.after(2*minLease, "10 10 10")
				require.Equal(t, "0 0 0", n.ruleGroups(), "the plan is in progress")
				n.after(2*slowPlan, "10 10 10")
				require.Equal(t, "10 10 10", n.ruleGroups())
				require.Equal(t, before, n.allGrants())
			})
		})
	}
}

func TestRenewalDuringSlowPlanStopsReplacedOwner(t *testing.T) {
	for _, leader := range []string{"n1", "n2"} {
		simulate(t, func(t *testing.T, n *network) {
			n.set("n3", "down")
			n.after(1100*time.Millisecond, "15 15 10")
			time.Sleep(time.Second)
			n.setPlanTime(slowPlan)
			if leader != "n1" {
				n.elect(leader)
			}
			n.set("n3", "")
			n.after(2*time.Second, "15 15 0")
		})
	}
}

func TestOutdatedDecisionStartsNothingOnUnhealthyNode(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n.setPlanTime(slowPlan)
		n.penalize("n3", 1, 1)
		time.Sleep(time.Second)
		n.work("n3").Offer(nil, nil)
		n.work("n3").Offer(offers(1), nil)
		time.Sleep(slowPlan / 2)
		require.Empty(t, n.grants("n3"))
		n.after(slowPlan, "15 15 0")
	})
}

func TestLeaveWaitsForSlowPlan(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n.setPlanTime(3 * roundInterval)
		n.members["n3"].Leave()
		n.after(0, "15 15 0")
	})
}
