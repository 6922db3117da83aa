package cluster

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
)

// TestRetentionBytesLimitsMoves: neither healing nor a move takes a node above retention-bytes.
//
//tier:long
func TestRetentionBytesLimitsMoves(t *testing.T) {
	t.Parallel()
	withFleet(t, "----", Options{HealAfter: time.Second}, func(t *testing.T, c *fleet) {
		var limit int64
		setLimit := func(bytes int64) {
			limit = bytes
			for _, m := range c.nodes {
				require.NoError(t, m.db.SetRetention(t.Context(), engine.RetentionSettings{Retention: -1, Bytes: bytes}))
			}
			c.await("the limit", func() error {
				for _, m := range c.nodes {
					if m.node.replicas.RetentionBytes() != bytes {
						return wire.ErrBehind
					}
				}
				return nil
			})
		}
		for _, name := range c.names() {
			c.flush(name)
		}
		var fullest string
		s := prober{c.first()}.Survey(t.Context(), c.names())
		for _, name := range c.names() {
			if s.Used(name) > s.Used(fullest) && c.first().clusterMap.Current().Replicas(name) < fleetShards {
				fullest = name
			}
		}
		var most int64
		for _, name := range c.names() {
			most = max(most, s.Used(name))
		}
		setLimit(most + 1)
		m := c.first().clusterMap.Current()
		largest := -1
		for i, size := range s.Sizes(m) {
			if !m.Shards[i].On(fullest) && size >= s.Sizes(m)[largest] {
				largest = i
			}
		}
		err := c.first().MoveShard(t.Context(), largest, m.Shards[largest].Replicas[0], fullest)
		require.ErrorIs(t, err, ErrRefused)
		require.ErrorContains(t, err, "retention-bytes")
		_, err = c.first().DrainNode(t.Context(), "n4", "")
		require.ErrorIs(t, err, ErrRefused)
		require.ErrorContains(t, err, "retention-bytes")

		c.stop("n4")
		c.awaitHealing("within retention-bytes")
		s = prober{c.first()}.Survey(t.Context(), c.names())
		for _, name := range c.names() {
			require.LessOrEqual(t, s.Used(name), limit, name)
		}
		c.checkAll()
		setLimit(1 << 40)
		c.awaitMap("healing", func(m *placement.Map) bool { return m.Replicas("n4") == 0 })
		c.checkReplicated()
	})
}

// TestSeriesMemoryLimitsMoves: neither healing nor a move gives a node more series than fit in its memory.
func TestSeriesMemoryLimitsMoves(t *testing.T) {
	t.Parallel()
	limitMemory := func(o *engine.Options) { o.SeriesBytes = 1 << 30 }
	withFleet(t, "----", Options{HealAfter: time.Second}, func(t *testing.T, c *fleet) {
		replicas := c.first().clusterMap.Current().Shards[0].Replicas
		spare := slices.DeleteFunc(c.names(), func(name string) bool { return slices.Contains(replicas, name) })[0]
		used, _ := c.nodes[replicas[0]].node.replicas.SeriesMemory()
		c.nodes[spare].db.LimitSeriesBytes(used, 1<<20)

		err := c.first().MoveShard(t.Context(), 0, replicas[0], spare)
		require.ErrorIs(t, err, ErrRefused)
		require.ErrorContains(t, err, "raise its memory limit")
		_, err = c.first().DrainNode(t.Context(), replicas[0], "")
		require.ErrorContains(t, err, "raise its memory limit")

		c.stop(replicas[0])
		c.awaitHealing("memory for the series")
		c.nodes[spare].db.LimitSeriesBytes(2*used, 1<<20)
		c.awaitMap("healing", func(m *placement.Map) bool { return m.Replicas(replicas[0]) == 0 })
		c.checkReplicated()
	}, oneShard, limitMemory)
}

// TestAutomaticPlanLosesDestination: a plan that waits for a failed destination ends, and healing continues.
//
//tier:long
func TestAutomaticPlanLosesDestination(t *testing.T) {
	t.Parallel()
	// failFirstDestination disconnects the destination of the next move that reaches PhaseCatchingUp.
	failFirstDestination := func(c *fleet) <-chan string {
		failed := make(chan string, 1)
		var once sync.Once
		c.setOnPhase(func(_ *Node, x *placement.Move) {
			if x.Phase == placement.PhaseCatchingUp {
				once.Do(func() { c.net.isolate(x.To+":1", true); failed <- x.To })
			}
		})
		return failed
	}
	t.Run("healing", func(t *testing.T) {
		withFleet(t, "-----", Options{HealAfter: time.Second}, func(_ *testing.T, c *fleet) {
			lost, failed := c.first().clusterMap.Current().Shards[0].Replicas[0], failFirstDestination(c)
			c.stop(lost)
			c.stop(<-failed)
			c.awaitMap("healing on the other node", func(m *placement.Map) bool { return m.Replicas(lost) == 0 })
			c.checkReplicated()
		}, oneShard)
	})
	t.Run("automatic addition", func(t *testing.T) {
		withFleet(t, "----", Options{HealAfter: time.Second, AutoAdd: true}, func(_ *testing.T, c *fleet) {
			failed := failFirstDestination(c)
			c.join("n5", "n1")
			name := <-failed
			c.stop(name)
			c.awaitMap("the cancellation", func(m *placement.Map) bool { return !m.Plan.Open() && m.Plan.WaitedFor == name })
			c.net.isolate(c.peers[name], false)
			c.start(name)
			c.awaitMap("another attempt", func(m *placement.Map) bool { return m.Replicas(name) > 0 })
			c.checkReplicated()
		})
	})
}
