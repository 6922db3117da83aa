package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// checkSuccession waits for the plan, and checks that n4 has taken the place of n3 in every group.
func (c *fleet) checkSuccession() {
	c.t.Helper()
	m := c.awaitMap("the plan", func(m *placement.Map) bool { return m.Plan != nil && m.Plan.State == placement.PlanDone })
	for i := range m.Shards {
		require.ElementsMatch(c.t, []string{"n1", "n2", "n4"}, m.Shards[i].Replicas, "shard %d", i)
	}
	c.awaitStatus("the metadata vote", func(s *Status) bool {
		return len(s.UnderReplicated) == 0 && c.nodes["n4"].node.voting(wire.MetaGroup)
	})
	c.stop("n3")
	c.stop("n2") // the cluster tolerates another failure
	c.writeMore()
	c.checkAll()
}

//tier:long
func TestAddWithDeadNode(t *testing.T) {
	t.Parallel()
	withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
		c.stop("n3")
		c.writeMore()
		c.join("n4", "n1")
		preview, err := c.first().Propose(t.Context(), "n4", false)
		require.NoError(t, err)
		require.Equal(t, []string{"node n3 is unreachable; the plan rebuilds 8 of its 8 replicas on other nodes"}, preview.Warnings)
		_, err = c.first().AddNode(t.Context(), "n4", preview.ID)
		require.NoError(t, err)
		c.checkSuccession()
	})
}

//tier:long
func TestAutoAddWithDeadNode(t *testing.T) {
	t.Parallel()
	withFleet(t, "---", Options{AutoAdd: true, HealAfter: time.Hour}, func(t *testing.T, c *fleet) {
		c.stop("n3")
		c.writeMore()
		c.join("n4", "n1")
		time.Sleep(time.Minute)
		c.checkSuccession()
	})
}

//tier:long
func TestReplaceNode(t *testing.T) {
	for name, dead := range map[string]bool{"dead": true, "running": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withFleet(t, "abc", Options{}, func(t *testing.T, c *fleet) {
				if dead {
					c.stop("n3")
					c.writeMore()
				}
				c.zones["n4"] = "c"
				c.join("n4", "n1")
				c.awaitMap("the zone", func(m *placement.Map) bool { return m.Zone("n4") == "c" })
				n := c.first()
				_, err := n.ReplaceNode(t.Context(), "n2", "n4", "")
				require.ErrorIs(t, err, ErrRefused, "zone b would have no replica")
				_, err = n.ReplaceNode(t.Context(), "n3", "n4", "another plan")
				require.ErrorIs(t, err, ErrRefused)

				preview, err := n.ProposeReplacement(t.Context(), "n3", "n4")
				require.NoError(t, err)
				require.Empty(t, n.clusterMap.Current().Members(placement.StateDraining))
				_, err = n.ReplaceNode(t.Context(), "n3", "n4", preview.ID)
				require.NoError(t, err)
				c.awaitMap("the plan", func(m *placement.Map) bool { return !m.Plan.Open() })
				require.NoError(t, n.RemoveNode(t.Context(), "n3", false))
				c.checkSuccession()
			})
		})
	}
}
