package reads

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func subscribe(t *testing.T, svc *Service) *mergedFeed {
	f, err := svc.Feeder().Subscribe(t.Context(), &model.FeedRequest{Matchers: everything().Matchers})
	require.NoError(t, err)
	t.Cleanup(f.Close)
	return f.(*mergedFeed)
}

// TestFeedMergesLocalAndRemoteShards also checks that the series of both parts get distinct IDs.
func TestFeedMergesLocalAndRemoteShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, "n1 n2", "n2 n3")
		j := subscribe(t, c.nodes["n1"].svc)
		c.write("n2", 1)
		require.NoError(t, j.flush(t.Context()))
		var b model.FeedBatch
		require.NoError(t, j.Poll(&b))
		ids := map[uint32]bool{}
		for _, s := range b.Samples {
			ids[s.Series] = true
		}
		require.Len(t, b.Samples, 10)
		require.Len(t, ids, 10)
		require.Equal(t, map[int][]Source{0: {{"n1", 1}}, 1: {{"n3", 3}}}, c.nodes["n1"].svc.FeedSources())
	})
}

// TestFeedContinuesWhileNewReplicaLags checks that a feed keeps its other shards while a new local replica
// cannot catch up with its leader.
func TestFeedContinuesWhileNewReplicaLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(t, "n1 n2 n3", "n1 n2 n3").nodes["n1"]
		j := &mergedFeed{svc: n.svc, ready: make(chan struct{}, 1), failed: make(chan struct{}, 1), release: func() bool { return true }}
		j.ctx, j.cancel = context.WithCancelCause(t.Context())
		require.NoError(t, j.reconcile(true))
		defer j.Close()
		j.mu.local.shards = []int{0}

		n.isolated.Store(true)
		require.ErrorIs(t, j.reconcile(false), model.ErrUnavailable)
		var b model.FeedBatch
		require.NoError(t, j.Poll(&b))
		require.True(t, b.Lacks)
		require.NotNil(t, j.mu.local.feed)

		n.isolated.Store(false)
		require.NoError(t, j.reconcile(false))
		require.NoError(t, j.Poll(&b))
		require.False(t, b.Lacks)
		require.True(t, b.Reset)
	})
}

// TestFeedsFromTwoNodes checks that a Select sees all earlier writes while the feeds of its selector come from
// different nodes, of which one lags.
func TestFeedsFromTwoNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, "n1 n2 n3", "n1 n2 n3")
		svc := c.nodes["n4"].svc
		current, lagging := subscribe(t, svc), subscribe(t, svc)
		for _, x := range current.mu.parts {
			require.NotEqual(t, "n3", x.node)
		}
		c.nodes["n3"].isolated.Store(true)
		lagging.mu.Lock()
		for _, x := range lagging.mu.parts {
			x.node, x.life = "n3", c.nodes["n3"].svc.opts.Life
		}
		lagging.mu.Unlock()
		c.write("n1", 100)
		for range 20 { // the order of the feeds is random
			sel, err := model.Select(t.Context(), svc.FeedReader(), everything())
			require.NoError(t, err)
			require.Len(t, sel.Series, 10)
			sel.Close()
		}
	})
}

// TestFeedsReturnImmediately checks that a replica that is in contact with its leader again serves feeds
// before the routes are updated. Otherwise, each node could refer a subscriber to the others.
func TestFeedsReturnImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, "n1 n2 n3")
		c.write("n1", 1)
		for _, n := range c.nodes {
			n.svc.feedRoutes.shards.Store(&[]int{0})
		}
		svc := c.nodes["n2"].svc
		subscribe(t, svc)
		sel, err := model.Select(t.Context(), svc.FeedReader(), everything())
		require.NoError(t, err)
		defer sel.Close()
		require.Len(t, sel.Series, 10)
	})
}
