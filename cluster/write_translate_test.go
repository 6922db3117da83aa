package cluster

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// labelBytes is the minimum size of the labels of each series of a paddedBatch.
const labelBytes = 200

// paddedBatch returns one sample for each of n series. Every sample has a different value.
func paddedBatch(n int, at int64) *model.Batch {
	b := &model.Batch{}
	for i := range n {
		b.Add(labels.FromStrings("__name__", "padded", "id", fmt.Sprint(i), "pad", padding(i)), time.Unix(at, 0), float64(at*int64(n)+int64(i)))
	}
	return b
}

// padding returns labelBytes letters for a series, which compression does not shorten.
func padding(series int) string {
	rng := rand.New(rand.NewPCG(uint64(series), 1))
	letters := make([]byte, labelBytes)
	for i := range letters {
		letters[i] = byte('a' + rng.IntN(26))
	}
	return string(letters)
}

// eviction returns the operation of shard.AppendDropOp.
func eviction(numbers ...uint64) []byte {
	op := binary.AppendUvarint([]byte{'D'}, uint64(len(numbers)))
	for _, n := range numbers {
		op = binary.AppendUvarint(op, n)
	}
	return op
}

// store appends a batch and records it in the ledger.
func (c *trio) store(m *member, b *model.Batch) (model.AppendResult, error) {
	c.note(c.sent, b)
	res, err := m.db.Append(c.t.Context(), b)
	if err == nil && res.Samples == len(b.T) {
		c.note(c.acked, b)
	}
	return res, err
}

// outsiders returns the nodes that have no replica of shard 0.
func (c *fleet) outsiders() (names []string) {
	for _, name := range c.names() {
		if c.nodes[name].node.groups.get(0) == nil {
			names = append(names, name)
		}
	}
	return names
}

// shardLeader returns the group of the leader of shard 0.
func (c *fleet) shardLeader() (g *group) {
	c.await("a leader", func() error {
		for _, m := range c.nodes {
			if g = m.node.groups.get(0); g != nil && g.leads() {
				return nil
			}
		}
		return model.ErrUnavailable
	})
	return g
}

// A write through a node without the shard uses at most 1.2 times the WAL space of a local one, on every replica.
func TestForwardedWALBytes(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		const series, writes = 500, 4
		replicas, leader, outsider := c.first().clusterMap.Current().Shards[0].Replicas, c.shardLeader().node.name, c.outsiders()[0]
		walBytes := func() (sum int64) {
			time.Sleep(time.Second) // the followers catch up
			for _, name := range replicas {
				sum += c.nodes[name].db.Stats().Log.Bytes
			}
			return sum
		}
		perSample := func(via string) float64 {
			before := walBytes()
			for range writes {
				res, err := c.store(c.nodes[via], paddedBatch(series, c.next.Add(1)))
				require.NoError(t, err)
				require.Equal(t, series, res.Samples)
			}
			return float64(walBytes()-before) / float64(series*writes*len(replicas))
		}
		require.Greater(t, perSample(outsider), float64(labelBytes/writes), "new series are logged with their labels")
		local := perSample(leader)
		require.Less(t, local, 13.0)
		check := func(how string) {
			got := perSample(outsider)
			t.Logf("%s: %.2f bytes per sample, local: %.2f", how, got, local)
			require.LessOrEqual(t, got, 1.2*local, how)
		}
		check("forwarded")

		c.net.part(c.peers[outsider], c.peers[leader], true)
		c.await("a relayed write", func() error { return c.write(outsider, c.next.Add(3), 3) })
		check("relayed")
		c.net.part(c.peers[outsider], c.peers[leader], false)

		c.stop(leader)
		replicas = peers.Without(replicas, leader)
		c.await("a write to the new leader", func() error { return c.write(outsider, c.next.Add(3), 3) })
		check("after a leader change")
		c.start(leader)
		c.checkReplicated()
	}, oneShard)
}

// A forwarded write that follows an unapplied eviction keeps its labels, so that no series is rejected.
func TestForwardedWriteBehindEviction(t *testing.T) {
	t.Parallel()
	for _, newLeader := range []bool{false, true} {
		withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
			sender, old := c.nodes[c.outsiders()[0]].node, c.shardLeader()
			write := func() []engine.Op { return []engine.Op{{Bytes: unlimited(keyWith("forwarded", labelBytes))}} }
			require.NoError(t, sender.Commit(t.Context(), write())) // it gets number 11, after the series of withFleet

			leader, release := old, make(chan struct{})
			if newLeader {
				leader = c.nodes[peers.Without(sender.clusterMap.Current().Shards[0].Replicas, old.node.name)[0]].node.groups.get(0)
			}
			time.Sleep(time.Second)
			c.commits.holdApplies(leader.node.name, 0, release)
			done := make(chan error, 2)
			go func() { done <- old.node.Commit(t.Context(), []engine.Op{{Bytes: eviction(11)}}) }()
			time.Sleep(20 * time.Millisecond)
			if newLeader {
				for _, s := range old.voters() {
					if s.ID == leader.node.raftID {
						require.NoError(t, old.transfer(s))
					}
				}
			}
			ops, last := write(), leader.raft.LastIndex()
			go func() { done <- sender.Commit(t.Context(), ops) }()
			time.Sleep(80 * time.Millisecond)
			synctest.Wait()
			proposed := leader.leads() && leader.raft.LastIndex() > last
			close(release)
			require.NoError(t, <-done)
			require.NoError(t, <-done)
			require.True(t, proposed, "the write was not proposed while the eviction was held")
			require.Empty(t, ops[0].Result.Refused)
			require.Greater(t, c.commits.entryBytes(0, ops[0].Index), labelBytes)

			ops = write()
			require.NoError(t, sender.Commit(t.Context(), ops))
			require.Empty(t, ops[0].Result.Refused)
			require.Less(t, c.commits.entryBytes(0, ops[0].Index), labelBytes, "translation did not resume")
		}, oneShard)
	}
}

func TestForwardedDeltasStartAtPreviousSample(t *testing.T) {
	t.Parallel()
	withFleet(t, "----", Options{}, func(t *testing.T, c *fleet) {
		leader := c.nodes[c.shardLeader().node.name]
		var want []int64
		at := time.Now().Add(-time.Hour).UnixMilli()
		previous := int64(0)
		for _, via := range append(c.names(), c.outsiders()...) {
			b := &model.Batch{}
			b.Add(labels.FromStrings("__name__", "deltas"), time.UnixMilli(at), 1)
			b.ST = []int64{temporality.Record(temporality.Delta, at, 0)}
			_, err := c.store(c.nodes[via], b)
			require.NoError(t, err)
			want = append(want, temporality.Record(temporality.Delta, at, previous))
			previous = at
			at += 60_000
		}
		sel, err := model.Select(t.Context(), leader.db, everything())
		require.NoError(t, err)
		defer sel.Close()
		var got model.Columns
		require.NoError(t, sel.Series[0].Read(&got))
		require.Equal(t, want, got.ST)
	}, oneShard)
}
