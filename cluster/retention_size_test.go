package cluster

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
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
	c.confirmRetention("n1")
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

// A repair from a replica with wider blocks duplicates a part of a window until the next compaction.
//
//tier:long
func TestRepairNearSizeLimitDeletesNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		rng := rand.New(rand.NewPCG(1, 2))
		first := time.Now().Add(-150 * 24 * time.Hour).Unix()
		for day := int64(0); day < 90; day += 3 {
			b := &model.Batch{}
			for s := range 10 {
				bs := model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", "m", "s", fmt.Sprint(s))), From: len(b.T)}
				for i := range int64(500) {
					b.T = append(b.T, (first+day*86400+i)*1000)
					b.V = append(b.V, rng.Float64())
				}
				bs.To = len(b.T)
				b.Series = append(b.Series, bs)
			}
			_, err := c.nodes["n1"].db.Append(t.Context(), b)
			require.NoError(t, err)
		}
		for _, name := range []string{"n1", "n2"} {
			c.flush(name)
		}
		c.upkeep()
		for _, m := range c.nodes { // n3 compacts under a shorter retention, so its windows have parts.
			require.NoError(t, m.db.SetRetention(t.Context(), engine.RetentionSettings{Retention: 200 * 24 * time.Hour, Bytes: -1}))
		}
		c.awaitPolicy(func(s engine.RetentionSettings) bool { return s.Retention == 200*24*time.Hour })
		c.upkeep()
		c.flush("n3")
		c.upkeep()
		limit := max(c.blockBytes("n1"), c.blockBytes("n3")) * 101 / 100
		c.applySizeLimit(limit)
		c.stop("n3")
		blocks := c.blocksOf("n3")
		flipByte(t, blocks[len(blocks)-6], func(size int64) int64 { return size - 8 })
		c.start("n3")
		c.repaired("n3", 1)
		require.Greater(t, c.blockBytes("n3"), limit, "the repair must add a duplicate")
		for range 3 {
			c.upkeep()
			time.Sleep(time.Second)
		}
		require.True(t, c.holds(0, (first+1000)*1000), "the oldest samples remain")
		require.LessOrEqual(t, c.blockBytes("n3"), limit)
	})
}
