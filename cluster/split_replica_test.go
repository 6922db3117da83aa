package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
)

// split requests a split at the first running node, and waits until the map lists all shards.
func (c *fleet) split(target int) {
	c.t.Helper()
	c.await("the request", func() error { return c.nodes[c.names()[0]].db.Split(c.t.Context(), target) })
	c.awaitShards(target)
}

func (c *fleet) awaitShards(n int) {
	c.t.Helper()
	c.awaitMap(fmt.Sprint(n, " shards"), func(m *placement.Map) bool { return len(m.Shards) >= n && m.Shards[n-1].Rev > 0 })
}

// While a healthy cluster splits, no read or write fails, and no block is copied between nodes.
func TestSplitUnderLoad(t *testing.T) {
	for _, zones := range []string{"---", "abcab"} {
		t.Run(zones, func(t *testing.T) {
			withFleet(t, zones, Options{}, func(t *testing.T, c *fleet) {
				fetched := c.gauge("strandline_cluster_fetched_bytes_total")
				require.NoError(t, c.nodes["n2"].db.Split(t.Context(), 2*fleetShards+2))
				for i := 0; c.first().replicas.Len() < 2*fleetShards+2; i++ {
					require.Less(t, i, 2000)
					names := c.names()
					require.NoError(t, c.write(names[i%len(names)], c.next.Add(1), 1))
					require.NoError(t, c.consistent(c.nodes[names[(i+1)%len(names)]]))
					time.Sleep(20 * time.Millisecond)
				}
				c.checkReplicated()
				require.Equal(t, fetched, c.gauge("strandline_cluster_fetched_bytes_total"))
			})
		})
	}
}

// A node that was down during two doublings catches up from the log, or from snapshots if that is gone.
func TestSplitWhileNodeIsDown(t *testing.T) {
	for _, truncate := range []bool{false, true} {
		t.Run(fmt.Sprint("truncate=", truncate), func(t *testing.T) {
			withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
				require.NoError(t, c.first().RequireLevel(t.Context(), engine.LevelSplits))
				c.stop("n3")
				c.split(2*fleetShards + 1)
				for i := 0; truncate && i < 8; i++ {
					c.writeMore()
					c.flush("n1")
					c.flush("n2")
				}
				c.start("n3")
				c.checkReplicated()
				c.stop("n1")
				c.writeMore()
				c.checkAll()
			})
		})
	}
}

func TestJoinAfterSplit(t *testing.T) {
	withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
		c.split(fleetShards + 3)
		c.join("n4", "n1")
		require.Equal(t, c.first().replicas.Layout(), c.nodes["n4"].node.replicas.Layout())
		c.await("the moves", func() error { _, err := c.first().AddNode(t.Context(), "n4", ""); return err })
		c.checkReplicated()
		require.Positive(t, c.first().clusterMap.current().Replicas("n4"))
	})
}
