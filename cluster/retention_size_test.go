package cluster

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

// newerSeconds is the time of the samples that the size limit keeps in these tests. The others start at 0.
const newerSeconds = 100 * 24 * 3600

// fillOneNode stores old samples in the blocks of all nodes, and newer ones in those of one node. It returns a size
// limit that only this node exceeds.
func (c *trio) fillOneNode(fullest string) (limit int64) {
	c.t.Helper()
	c.mustWrite(fullest, 0, 100)
	for name := range c.nodes {
		c.flush(name)
	}
	c.mustWrite(fullest, newerSeconds, 10_000)
	c.flush(fullest)
	c.upkeep() // A later compaction would change the size.
	return c.blockBytes(fullest) - 1
}

// applySizeLimit records a limit, and lets every node act on it and on the decisions of the others.
func (c *trio) applySizeLimit(limit int64) {
	c.t.Helper()
	for _, m := range c.nodes {
		require.NoError(c.t, m.db.SetRetention(c.t.Context(), engine.RetentionSettings{Retention: -1, Bytes: limit}))
	}
	c.awaitPolicy(func(s engine.RetentionSettings) bool { return s.Bytes == limit })
	for range 3 { // One node records the cutoff, the leaders commit it, and the followers delete their blocks.
		for _, m := range c.nodes {
			require.NoError(c.t, m.node.SyncAll(c.t.Context()))
		}
		c.upkeep()
	}
}

func (c *trio) holdsOldSamples() bool { return c.holds(0, newerSeconds*1000-1) }

// newTrioAtSizeLimit returns a cluster in which all nodes lead shards, and the limit has required a cutoff on n1.
func newTrioAtSizeLimit(t *testing.T) (_ *trio, limit int64) {
	c := newTrio(t, Options{})
	for name := range c.nodes {
		c.leads(name, true)
	}
	limit = c.fillOneNode("n1")
	c.applySizeLimit(limit)
	return c, limit
}

func TestSizeLimitCutsAllShards(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, _ := newTrioAtSizeLimit(t)
		require.False(t, c.holdsOldSamples())
		require.True(t, c.holds(newerSeconds*1000, math.MaxInt64))
	})
}

func TestSizeLimitOfNodeThatLeadsNothing(t *testing.T) {
	withFleet(t, "---", Options{}, func(t *testing.T, c *fleet) {
		_, follower := c.leaderOf(0)
		c.applySizeLimit(c.fillOneNode(follower))
		require.False(t, c.holdsOldSamples())
	}, oneShard)
}

func TestSizeCutoffIsNotLoweredWhileAnyNodeIsNearTheLimit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, _ := newTrioAtSizeLimit(t)
		c.applySizeLimit(c.blockBytes("n1") * 21 / 20)
		require.Error(t, c.write("n1", 0, 1))
		require.False(t, c.holdsOldSamples())
	})
}

func TestSizeCutoffDoesNotApplyToLaterPolicy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, limit := newTrioAtSizeLimit(t)
		c.applySizeLimit(10 * limit)
		c.mustWrite("n1", 0, 1)
		c.applySizeLimit(limit)
		require.True(t, c.holdsOldSamples())
	})
}
