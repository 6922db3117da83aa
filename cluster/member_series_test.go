package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// The series limit follows the placement and the smallest node, except on a node that has an explicit limit.
//
//tier:long
func TestSeriesLimitFollowsCluster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		capacities := map[string]int{"n1": 1200, "n2": 600, "n3": 900, "n4": 900}
		c := emptyTrio(t, Options{}, nil)
		c.adjust = func(o *Options) { o.SeriesCapacity = capacities[o.Name] }
		c.engine = func(_ string, o *engine.Options) { o.MaxSeries = 100 }
		awaitLimit := func(want int) {
			t.Helper()
			c.await("the limit", func() error {
				for name, m := range c.nodes {
					if got := m.db.MaxSeries(); got != want || m.db.Stats().SeriesLimit != want || m.db.LimitUses()[0].Limit != want {
						return fmt.Errorf("%s has the limit %d, want %d", name, got, want)
					}
				}
				return nil
			})
		}
		flood := func(via string, want int) {
			t.Helper()
			res, err := c.nodes[via].db.Append(t.Context(), paddedBatch(2000, c.next.Add(1)))
			require.NoError(t, err)
			require.Equal(t, want, res.Samples)
			require.ErrorIs(t, res.Err(), model.ErrSeriesLimit)
			require.ErrorContains(t, res.Err(), fmt.Sprintf(": %d, divided evenly", want))
		}
		c.startAll()
		awaitLimit(600)
		c.join("n4", "n1")
		awaitLimit(600) // the new node has no shards yet
		flood("n4", 600)

		c.await("the rebalance", func() error { _, err := c.nodes["n1"].node.Rebalance(t.Context(), "", "test"); return err })
		c.planEnds(placement.PlanDone)
		awaitLimit(800) // 600 series, times four nodes, divided by three replicas
		flood("n1", 800)

		c.stop("n2")
		time.Sleep(10 * time.Second)
		awaitLimit(800)
		capacities["n2"] = 3000
		c.start("n2")
		awaitLimit(1200)
		c.nodes["n3"].node.SetSeriesCapacity(300)
		awaitLimit(400)
		c.nodes["n3"].node.SetSeriesCapacity(900)
		awaitLimit(1200)

		c.stop("n1")
		capacities["n1"] = 0
		c.start("n1")
		time.Sleep(10 * time.Second)
		require.Equal(t, 100, c.nodes["n1"].db.MaxSeries())
		require.Equal(t, 1200, c.nodes["n2"].db.MaxSeries())

		c.await("the drain", func() error { _, err := c.nodes["n2"].node.DrainNode(t.Context(), "n4", ""); return err })
		c.planEnds(placement.PlanDone)
		require.Equal(t, 900, c.nodes["n2"].db.MaxSeries(), "n3 stores all series")
	})
}
