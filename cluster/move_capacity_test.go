package cluster

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
)

// TestRetentionBytesLimitsMoves: neither healing nor a move takes a node above retention-bytes.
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
		s := c.first().survey(t.Context(), c.names())
		for _, name := range c.names() {
			if s.used(name) > s.used(fullest) && c.first().clusterMap.current().Replicas(name) < fleetShards {
				fullest = name
			}
		}
		var most int64
		for _, name := range c.names() {
			most = max(most, s.used(name))
		}
		setLimit(most + 1)
		m := c.first().clusterMap.current()
		largest := -1
		for i, size := range s.sizes(m) {
			if !m.Shards[i].On(fullest) && size >= s.sizes(m)[largest] {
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
		s = c.first().survey(t.Context(), c.names())
		for _, name := range c.names() {
			require.LessOrEqual(t, s.used(name), limit, name)
		}
		c.checkAll()
		setLimit(1 << 40)
		c.awaitMap("healing", func(m *placement.Map) bool { return m.Replicas("n4") == 0 })
		c.checkReplicated()
	})
}

// TestAutomaticPlanLosesDestination: a plan that waits for a failed destination ends, and healing continues.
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
			lost, failed := c.first().clusterMap.current().Shards[0].Replicas[0], failFirstDestination(c)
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

func TestFirstMisfit(t *testing.T) {
	ab, ba, bc := placement.Move{From: "a", To: "b"}, placement.Move{Shard: 1, From: "b", To: "a"}, placement.Move{Shard: 1, From: "b", To: "c"}
	misfit := func(moves ...placement.Move) *placement.Move {
		return firstMisfit(moves, map[int]int64{0: 4, 1: 4}, map[string]int64{"a": 7, "b": 7, "c": 6}, 10)
	}
	require.Equal(t, &ab, misfit(ab, ba), "an exchange between full nodes")
	require.Nil(t, misfit(ab, bc), "a later move frees the space")
	require.Nil(t, misfit(ab, placement.Move{Shard: 1, From: "b"}), "a removal frees the space")
}
