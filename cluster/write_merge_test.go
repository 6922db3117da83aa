package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/rounds"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// hangDisks blocks the WAL syncs of all nodes but one, until release is called.
func (c *trio) hangDisks(except string) (release func()) {
	hang := make(chan struct{})
	for name, m := range c.nodes {
		if name != except {
			m.hang.Store(&hang)
		}
	}
	return sync.OnceFunc(func() { close(hang) })
}

func TestMergedRequestsAreIndependent(t *testing.T) {
	t.Parallel()
	const known = 20 // with the 10 series of withFleet, they reach the limit
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		leader := c.shardLeader()
		for _, via := range []string{c.outsiders()[0], leader.node.name} {
			c.forwardedBytes(via, known)
			time.Sleep(time.Second)
			m := c.nodes[via]
			release := c.hangDisks(leader.node.name)
			defer release()
			var wg sync.WaitGroup
			start := func(write func()) {
				wg.Go(write)
				synctest.Wait()
			}
			for range 2 { // The next requests wait for these rounds.
				start(func() { _, _ = c.store(m, paddedBatch(1, c.next.Add(1))) })
			}
			batches := make([]*model.Batch, 5)
			for i := range batches {
				batches[i] = paddedBatch(known-i, c.next.Add(1))
			}
			const overLimit, invalid, canceled = 1, 2, 3
			batches[overLimit].Add(labels.FromStrings("__name__", "new"), time.Unix(c.next.Load(), 0), 1)
			batches[invalid].Add(labels.FromStrings("__name__", "\xff"), time.Unix(c.next.Load(), 0), 1)
			ctx, cancel := context.WithCancel(t.Context())
			results := make([]model.AppendResult, len(batches))
			errs := make([]error, len(batches))
			for i, b := range batches {
				start(func() {
					if i == canceled { // The ledger fails if it is stored.
						results[i], errs[i] = m.db.Append(ctx, b)
					} else {
						results[i], errs[i] = c.store(m, b)
					}
				})
			}
			cancel()
			synctest.Wait()
			release()
			wg.Wait()

			require.ErrorIs(t, errs[canceled], context.Canceled)
			for i, reason := range map[int]error{0: nil, overLimit: model.ErrSeriesLimit, invalid: model.ErrBadLabels, 4: nil} {
				require.NoError(t, errs[i])
				require.Equal(t, results[0].Applied, results[i].Applied, "the requests share an entry")
				require.Equal(t, known-i, results[i].Samples)
				require.ErrorIs(t, results[i].Err(), reason)
				for _, r := range results[i].Rejected {
					require.Equal(t, known-i, r.Series)
				}
			}
		}
		c.checkAll()
	}, oneShard, func(o *engine.Options) { o.MaxSeries = 10 + known })
}

// A request that fails after its round has started is omitted from the retries.
func TestRetryOmitsFailedRequest(t *testing.T) {
	var writes []*rounds.Write[*request]
	var keys [][]byte
	for i := range 3 {
		keys = append(keys, keyWith(fmt.Sprint("m", i), 1))
		writes = append(writes, &newRequest(t.Context(), []engine.Op{{Bytes: unlimited(keys[i])}}).write)
	}
	c := newCommit(&Node{}, writes)
	require.Len(t, c.attempts, 1)
	a := &c.attempts[0]
	first := c.newProposal(a)
	writes[1].Value.failed.Store(true)
	require.True(t, first.superseded())
	c.resend(a, []int{2})
	require.Empty(t, a.requiredKeys, "the positions have changed")
	require.NotContains(t, string(a.op.encode()), string(keys[1]))

	a.op.complete(7, shard.Result{Refused: []shard.Refusal{{Series: 0}}, TooOld: []shard.Loss{{Series: 1}}}, "")
	require.Equal(t, shard.Result{Refused: []shard.Refusal{{}}}, writes[0].Value.parts[0].Result)
	require.Equal(t, shard.Result{TooOld: []shard.Loss{{}}}, writes[2].Value.parts[0].Result)
	require.NoError(t, writes[2].Value.wait(t.Context()))
}

// A retry raises the attempt numbers of all writes of its node, which must still wait for their rounds.
func TestOnlyFirstWriteOfTermIsUrgent(t *testing.T) {
	var f fence
	first := stamp{term: 2, life: 1, number: 1}
	require.True(t, f.isFirstLocked(first))
	require.True(t, f.admitLocked(first, 2))
	require.False(t, f.isFirstLocked(stamp{term: 2, life: 1, number: 5}), "after a retry")
	require.True(t, f.isFirstLocked(stamp{term: 2, life: 2, number: 1}), "another sender")
	require.True(t, f.isFirstLocked(stamp{term: 3, life: 1, number: 1}), "a new leader")
}

func TestSlowForwardedWriteIsReplicatedOnce(t *testing.T) {
	t.Parallel()
	withFleet(t, "----", Options{Heartbeat: 2 * time.Second}, func(t *testing.T, c *fleet) {
		via, leader := c.outsiders()[0], c.shardLeader()
		before := leader.raft.LastIndex()
		time.AfterFunc(1600*time.Millisecond, c.hangDisks(leader.node.name))
		c.forwardedBytes(via, 10)
		time.Sleep(time.Second)
		require.Equal(t, before+1, leader.raft.LastIndex())
	}, oneShard)
}
