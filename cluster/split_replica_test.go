package cluster

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/placement"
)

// split requests a split, and waits until the map lists all shards.
func (c *fleet) split(target int) {
	c.t.Helper()
	c.requestSplit(target)
	c.awaitShards(target)
}

func (c *fleet) requestSplit(target int) {
	c.t.Helper()
	c.await("the request", func() error { return c.nodes[c.names()[0]].db.Split(c.t.Context(), target) })
}

// simulateSplits splits shards while nodes lose power, are partitioned and truncate their logs. Every read
// that succeeds must be complete.
func (c *fleet) simulateSplits(rng *rand.Rand, target int) {
	c.requestSplit(target)
	traffic := func(except string) {
		names := peers.Without(c.names(), except)
		for range 1 + rng.IntN(6) {
			_ = c.write(names[rng.IntN(len(names))], c.next.Add(3), 3) // the ledger records the outcome
			_ = c.consistent(c.nodes[names[rng.IntN(len(names))]])     // it reports missing and duplicate samples
			time.Sleep(time.Duration(rng.IntN(100)) * time.Millisecond)
			if rng.IntN(3) == 0 {
				_ = c.nodes[names[rng.IntN(len(names))]].db.Flush(c.t.Context())
			}
		}
	}
	for round := 0; round < 12 && c.first().replicas.Len() < target; round++ {
		involved := c.first().clusterMap.Current().Shards[c.first().replicas.SplitStatus().Next].Replicas
		name := involved[rng.IntN(len(involved))]
		time.Sleep(time.Duration(rng.IntN(250)) * time.Millisecond)
		switch rng.IntN(4) {
		case 0:
			c.net.isolate(c.peers[name], true)
			traffic("")
			c.net.isolate(c.peers[name], false)
		case 1:
			all := c.names()
			c.powerCut(rng, all...)
			c.restart(all...)
		default:
			c.powerCut(rng, name)
			traffic(name)
			c.restart(name)
		}
	}
	c.awaitShards(target)
	c.checkReplicated()
}

func (c *fleet) awaitShards(n int) {
	c.t.Helper()
	c.awaitMap(fmt.Sprint(n, " shards"), func(m *placement.Map) bool { return len(m.Shards) >= n && m.Shards[n-1].Rev > 0 })
}

// While a healthy cluster splits, no read or write fails, and no block is copied between nodes.
//
//tier:long,race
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
//
//tier:long
func TestSplitWhileNodeIsDown(t *testing.T) {
	for _, truncate := range []bool{false, true} {
		t.Run(fmt.Sprint("truncate=", truncate), func(t *testing.T) {
			withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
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

//tier:long
func TestJoinAfterSplit(t *testing.T) {
	withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
		c.split(fleetShards + 3)
		c.join("n4", "n1")
		require.Equal(t, c.first().replicas.Layout(), c.nodes["n4"].node.replicas.Layout())
		c.await("the moves", func() error { _, err := c.first().AddNode(t.Context(), "n4", ""); return err })
		c.awaitMap("replicas on n4", func(m *placement.Map) bool { return m.Replicas("n4") > 0 && !m.Plan.Open() })
		c.checkReplicated()
	})
}

// The only survivor was down during the splits. It knows of the new shards, but has all their series in the
// old ones.
func TestRecoverReplicaThatMissedSplits(t *testing.T) {
	const shards = 2*fleetShards + 1
	for _, live := range []bool{true, false} {
		t.Run(fmt.Sprint("live=", live), func(t *testing.T) {
			withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
				c.checkAll()
				c.stop("n3")
				c.split(shards)
				c.stop("n1")
				c.stop("n2")
				c.start("n3")
				require.NoError(t, c.first().replicas.Grow(shards))
				if live {
					for _, g := range c.recoverQuorum("n3").Groups {
						require.Positive(t, g.Last, g.Group)
					}
				} else {
					c.stop("n3")
					c.commits.stop()
					_, err := c.recover("n3", c.memDisk("n3"), true)
					require.NoError(t, err)
					c.adjust = func(o *Options) { o.Peers = map[string]string{"n3": c.peers["n3"]} }
					c.start("n3")
				}
				c.awaitShards(shards)
				c.writeMore()
				require.NoError(t, c.consistent(c.nodes["n3"]))
			})
		})
	}
}
