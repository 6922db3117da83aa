package cluster

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/settings"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestLeaderLimitsSeriesMemory floods a cluster through a node without replicas, which has no series
// in its own memory. The leaders reject new series, and the replicas stay equal.
func TestLeaderLimitsSeriesMemory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.engine = func(_ string, o *engine.Options) { o.SeriesBytes = 200_000 }
		c.startAll()
		c.mustWrite("n1", 0, 1)
		c.join("n4", "n1")
		stored := 0
		for i := range 40 {
			b := &model.Batch{}
			b.Add(labels.FromStrings("__name__", "flood", "id", fmt.Sprintf("%010000d", i)), time.Unix(1, 0), 1)
			c.note(c.sent, b)
			res, err := c.nodes["n4"].db.Append(t.Context(), b)
			if err != nil || res.Samples == 0 && !errors.Is(res.Err(), model.ErrSeriesLimit) {
				t.Fatal(err, res.Err())
			}
			stored += res.Samples
			for _, name := range []string{"n1", "n2", "n3"} { // every leader has applied it
				if _, _, err := c.nodes[name].node.Sync(t.Context(), Wanted{Applied: res.Applied, Held: true}); err != nil {
					t.Fatal(err)
				}
			}
		}
		if stored < 18 || stored > 20 {
			t.Errorf("%d series of 10,000 bytes fit in 200,000 bytes", stored)
		}
		c.mustWrite("n4", 1, 1)
		c.checkAll()
		c.sameHashes()
	})
}

// smallNodeBytes is the memory for series of the small node, in which 20 of the series of addLargeSeries fit.
const smallNodeBytes = 200_000

// newTrioWithSmallNode returns a cluster of one shard, which n1 leads. Only one node has little memory.
func newTrioWithSmallNode(t *testing.T, small string) *trio {
	c := emptyTrio(t, Options{Settings: map[string]Setting{"retention": {}}}, new(memDisks).of)
	c.engine = func(name string, o *engine.Options) {
		if o.Shards, o.SeriesBytes, o.MinFreeBytes = 1, 1<<30, 1<<20; name == small {
			o.SeriesBytes = smallNodeBytes
		}
	}
	c.startAll()
	c.settle()
	c.mustWrite("n1", 0, 1)
	return c
}

// addLargeSeries writes a new series of 10,000 bytes, and returns the reason if it is rejected.
func (c *trio) addLargeSeries(via string) error {
	c.t.Helper()
	b := &model.Batch{}
	b.Add(labels.FromStrings("__name__", "flood", "id", fmt.Sprintf("%010000d", c.next.Add(1))), time.Unix(1, 0), 1)
	c.note(c.sent, b)
	res, err := c.nodes[via].db.Append(c.t.Context(), b)
	require.NoError(c.t, err)
	if res.Samples > 0 {
		c.note(c.acked, b)
	}
	return res.Err()
}

// fillSmallNode writes more series than fit on the small node, and checks that the rest are rejected.
func (c *trio) fillSmallNode(via, small string, pause time.Duration) {
	c.t.Helper()
	var last error
	for range 27 {
		last = c.addLargeSeries(via)
		time.Sleep(pause)
	}
	require.ErrorIs(c.t, last, model.ErrSeriesLimit)
	require.ErrorContains(c.t, last, "not enough memory for new series")
	require.ErrorContains(c.t, last, "on node "+small)
	used, _ := c.nodes[small].node.replicas.SeriesMemory()
	require.GreaterOrEqual(c.t, used, int64(smallNodeBytes))
	require.Less(c.t, used, int64(smallNodeBytes+45_000), "a report lags by up to three writes")
}

//tier:long
func TestFollowerLimitsSeriesMemory(t *testing.T) {
	for name, x := range map[string]struct {
		via   string
		pause time.Duration
	}{
		"through the leader":       {"n1", 2 * announceWait},
		"through another follower": {"n2", 2 * announceWait},
		"rare writes":              {"n1", memoryReportTTL + time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTrioWithSmallNode(t, "n3")
				c.fillSmallNode(x.via, "n3", x.pause)
				for name := range c.nodes { // active series are not affected
					c.mustWrite(name, c.next.Add(1), 1)
				}
				c.checkAll()
				c.sameHashes()
			})
		})
	}
}

func TestFullFollowerStopsLimiting(t *testing.T) {
	for name, change := range map[string]func(*trio){
		"it is down": func(c *trio) {
			c.stop("n3")
			time.Sleep(time.Millisecond)
		},
		"it hangs": func(c *trio) {
			c.t.Cleanup(c.net.hold(c.peers["n1"], c.peers["n3"]).end)
			time.Sleep(settings.PollInterval)
		},
		"its disk is full": func(c *trio) {
			c.disk("n3").(*vfs.MemFS).SetFree(900 << 10)
			time.Sleep(memoryReportTTL)
		},
		"it has more memory": func(c *trio) {
			c.stop("n3")
			c.engine = func(_ string, o *engine.Options) { o.Shards, o.SeriesBytes = 1, 2*smallNodeBytes }
			c.start("n3")
			time.Sleep(memoryReportTTL)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTrioWithSmallNode(t, "n3")
				c.fillSmallNode("n1", "n3", 2*announceWait)
				change(c)
				require.NoError(t, c.addLargeSeries("n1"))
			})
		})
	}
}

func TestOutdatedMemoryReportIsIgnored(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrioWithSmallNode(t, "n3")
		m := newSeriesMemory(c.nodes["n1"].node) // which receives no responses to probes
		m.record("n3", new(int64(0)), false)
		require.Equal(t, "n3", m.fullReplica(0))
		time.Sleep(memoryReportTTL)
		require.Empty(t, m.fullReplica(0))
	})
}

// A node limits a shard from the time it is a learner until its replica has moved away.
func TestLearnerLimitsSeriesMemory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrioWithSmallNode(t, "n4")
		c.join("n4", "n1")
		for range 10 {
			require.NoError(t, c.addLargeSeries("n1"))
		}
		reached := make(chan struct{})
		resume := make(chan struct{})
		wait := sync.OnceFunc(func() { close(reached); <-resume })
		release := sync.OnceFunc(func() { close(resume) })
		defer release()
		c.setOnPhase(func(_ *Node, m *placement.Move) {
			if m.Phase == placement.PhasePromoting {
				wait()
			}
		})
		drain := func(name string) {
			c.await("the drain", func() error { _, err := c.nodes["n1"].node.DrainNode(t.Context(), name, ""); return err })
		}
		drain("n3")
		<-reached
		c.nodes["n4"].db.LimitSeriesBytes(smallNodeBytes/4, 1<<20) // the move would not have started with this limit
		time.Sleep(settings.PollInterval)
		require.Equal(t, "n4", c.nodes["n1"].node.clusterMap.Current().Shards[0].Learner)
		require.ErrorContains(t, c.addLargeSeries("n1"), "on node n4")
		release()
		c.planEnds(placement.PlanDone)
		require.ErrorContains(t, c.addLargeSeries("n1"), "on node n4")

		c.join("n5", "n1")
		drain("n4")
		c.planEnds(placement.PlanDone)
		require.NoError(t, c.addLargeSeries("n1"))
		c.checkAll()
	})
}

// TestReserveBypassesSeriesMemory writes through every node while the leader or a follower has no memory for series.
func TestReserveBypassesSeriesMemory(t *testing.T) {
	for _, small := range []string{"n1", "n3"} {
		t.Run(small, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTrioWithSmallNode(t, small)
				c.fillSmallNode("n2", small, 2*announceWait)
				c.join("n4", "n1")
				ctx := model.WithReserve(t.Context(), model.Reserve{Use: model.ReserveAlerts})
				for name, m := range c.nodes {
					b := &model.Batch{}
					b.Add(labels.FromStrings("__name__", "ALERTS", "via", name), time.Unix(1, 0), 1)
					c.note(c.sent, b)
					res, err := m.db.Append(t.Context(), b)
					require.NoError(t, err)
					require.ErrorIs(t, res.Err(), model.ErrSeriesLimit, name)

					res, err = m.db.Append(ctx, b)
					require.NoError(t, errors.Join(err, res.Err()), name)
					c.note(c.acked, b)
				}
				c.checkAll()
				c.sameHashes()
			})
		})
	}
}
