package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// forwardedBytes writes one sample for each of n series, and returns the bytes per series that were sent to the
// leader of shard 0.
func (c *fleet) forwardedBytes(via string, n int) float64 {
	c.t.Helper()
	sent := &c.nodes[via].node.traffic.with(c.shardLeader().node.name).Sent
	before := sent.Load()
	res, err := c.store(c.nodes[via], paddedBatch(n, c.next.Add(1)))
	require.NoError(c.t, err)
	require.Equal(c.t, n, res.Samples)
	return float64(sent.Load()-before) / float64(n)
}

func TestWritesAreCompressedBetweenNodes(t *testing.T) {
	t.Parallel()
	withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
		const series = 1000
		write := func() {
			for _, via := range []string{"n1", "n2", "n3"} {
				_, err := c.store(c.nodes[via], paddedBatch(series, c.next.Add(1)))
				require.NoError(t, err)
			}
		}
		write()

		before := c.net.bytes.Load()
		write()
		require.Less(t, c.net.bytes.Load()-before, int64(3*series*15), "uncompressed, a sample costs more than 30 bytes")
		c.checkReplicated()
	}, oneShard)
}

func TestForwardedWritesOmitKnownLabels(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		const series, withoutLabels = 500, 30.0
		via, leader := c.outsiders()[0], c.shardLeader()
		require.Greater(t, c.forwardedBytes(via, series), float64(labelBytes), "the series are new")
		c.forwardedBytes(via, series)
		require.Less(t, c.forwardedBytes(via, series), withoutLabels)
		require.Less(t, c.forwardedBytes(c.outsiders()[1], series), withoutLabels, "the leader's table serves all senders")
		require.Less(t, c.forwardedBytes(via, series+5), 2*withoutLabels, "only the new series need labels")

		require.NoError(t, leader.node.Commit(t.Context(), []engine.Op{{Bytes: eviction(20, 21, 22)}}))
		require.Less(t, c.forwardedBytes(via, series), 2*withoutLabels, "only the evicted series need labels")

		c.stop(leader.node.name)
		c.await("a write to the new leader", func() error { return c.write(via, c.next.Add(3), 3) })
		require.Greater(t, c.forwardedBytes(via, series), float64(labelBytes))
		require.Less(t, c.forwardedBytes(via, series), withoutLabels)
		c.start(leader.node.name)
		c.checkReplicated()
	}, oneShard)
}

// The table can still have the numbers of evicted series, because it removes them in the background.
func TestRetryAfterEvictionSendsLabels(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		const series, missingNumber = 50, 1 << 20
		via, leader := c.outsiders()[0], c.shardLeader()
		var ops []engine.Op
		b := paddedBatch(series, 0)
		for _, s := range b.Series {
			ops = append(ops, engine.Op{Bytes: unlimited(s.Key)})
		}
		for _, op := range ops {
			leader.fingerprints.Learn(leader.raft.CurrentTerm(), leader.node.hasher, op.Bytes, func([]byte) uint32 { return missingNumber })
		}
		require.NoError(t, c.nodes[via].node.Commit(t.Context(), ops[:1]))
		require.Equal(t, []shard.Refusal{{Gone: true}}, ops[0].Result.Refused)
		require.Greater(t, c.forwardedBytes(via, series), float64(labelBytes))
	}, oneShard)
}

func TestFingerprintsCountAsSeriesMemory(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		const series, minBytes = 500, 20
		via, leader := c.outsiders()[0], c.shardLeader()
		used := func() int64 {
			bytes, _ := leader.node.replicas.SeriesMemory()
			return bytes
		}
		c.forwardedBytes(via, series)
		withoutTable := used()
		c.forwardedBytes(via, series)
		require.GreaterOrEqual(t, used(), withoutTable+series*minBytes)

		require.NoError(t, leader.node.runner.restartGroup(0, func() error { return nil }))
		synctest.Wait()
		require.Less(t, used(), withoutTable+series*minBytes, "a replica that stops releases its table")
	}, oneShard)
}

// A leader has a new secret after a restart, and then receives fingerprints again.
func TestForwardedWritesFollowLeaderRestart(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		via, leader := c.outsiders()[0], c.shardLeader().node.name
		for range 2 {
			c.stop(leader)
			c.start(leader)
			time.Sleep(10 * time.Second)
			c.settle()
			require.Equal(t, leader, c.shardLeader().node.name)
			c.forwardedBytes(via, 100)
			c.forwardedBytes(via, 100)
			require.False(t, c.forwardedBytes(via, 100) > labelBytes)
		}
		c.checkAll()
	}, oneShard)
}

// A batch with an operation for another leader proposes nothing, and reports the status of each operation.
func TestBatchWithWrongLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		leader, _ := c.leaderOf(0)
		n := c.nodes[leader].node
		g := n.groups.get(0)
		send := func(writes ...wire.Write) []wire.WriteResult {
			b, err := n.peers.Call(t.Context(), leader, rpc.KindWrites, wire.MetaGroup, wire.PutWrites(nil, 1, writes, wire.Protocol{}))
			require.NoError(t, err)
			results, err := decodeWriteResults(b, len(writes))
			require.NoError(t, err)
			return results
		}
		valid := wire.Write{Term: g.raft.CurrentTerm(), Number: 1, Op: unlimited(c.lateSeries(0))}
		outdated, misplaced := valid, valid
		outdated.Term--
		misplaced.Group = 99
		last := g.raft.LastIndex()
		results := send(valid, outdated, misplaced)
		synctest.Wait()
		require.Equal(t, last, g.raft.LastIndex())
		require.Equal(t, wire.WriteResult{Status: wire.WriteResend}, results[0])
		for _, r := range results[1:] {
			require.Equal(t, wire.WriteFailed, r.Status)
			require.ErrorIs(t, rpc.PeerError(answeredErrors, r.ErrorCode, r.ErrorText), model.ErrUnavailable)
		}
		require.Equal(t, []wire.WriteResult{{Status: wire.WriteApplied, Index: last + 1}}, send(valid))
	})
}

// Operations that exceed maxBatchBytes together are sent in several messages, and each gets its own result.
func TestLargeBatch(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		_, follower := c.leaderOf(0)
		ops := []engine.Op{{Bytes: unlimited(keyWith("short", 1))}}
		for i := range 2 {
			keys := make([][]byte, i+1)
			for k := range keys {
				keys[k] = keyWith("long", model.MaxLabels)
			}
			ops = append(ops, engine.Op{Bytes: unlimited(keys...)})
		}
		require.NoError(t, c.nodes[follower].node.Commit(t.Context(), ops))
		for i := range ops {
			require.Len(t, ops[i].Result.Refused, i)
		}
	})
}
