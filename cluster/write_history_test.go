package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// importLargeSeries imports 100 series of 10,000 bytes, and returns the reason if any is not stored.
func (c *trio) importLargeSeries(via, metric string) error {
	b := &model.Batch{}
	for i := range 100 {
		b.Add(labels.FromStrings("__name__", metric, "id", fmt.Sprintf("%s%010000d", metric, i)), time.Unix(1, 0), 1)
	}
	c.note(c.sent, b)
	res, err := c.nodes[via].db.Append(model.WithHistory(c.t.Context()), b)
	if err := errors.Join(err, res.Err()); err != nil {
		return err
	}
	c.note(c.acked, b)
	return nil
}

// TestHistoryLeavesMemoryForActiveSeries imports five times as many series as fit on the leader or on a follower.
//
//tier:long
func TestHistoryLeavesMemoryForActiveSeries(t *testing.T) {
	for _, small := range []string{"n1", "n3"} {
		t.Run(small, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTrioWithSmallNode(t, small)
				require.NoError(t, c.importLargeSeries("n2", "before"), "an import")
				for range 3 {
					time.Sleep(memoryReportEvery)
					require.NoError(t, c.addLargeSeries("n2"), "a new series after the import")
				}

				time.Sleep(10 * time.Second)
				for name, m := range c.nodes {
					require.Equal(t, 100, m.db.Stats().Ended, "evicted series on %s", name)
					c.flush(name)
				}
				c.fillSmallNode("n2", small, 2*announceWait)
				require.NoError(t, c.importLargeSeries("n2", "while_full"), "an import while a node is full")
				c.checkAll()
				c.sameHashes()
			})
		})
	}
}

//tier:long
func TestFullFollowerMakesImportsWait(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrioWithSmallNode(t, "n3")
		var err error
		for i := 0; err == nil && i < 30; i++ { // About 16 fit on the follower.
			time.Sleep(memoryReportEvery)
			err = c.importLargeSeries("n1", fmt.Sprint("batch", i))
		}
		require.ErrorIs(t, err, model.ErrHistoryFull)
		require.False(t, c.nodes["n1"].node.replicas.HistoryFull(), "the leader is full")

		c.await("the import to continue after the follower has flushed", func() error {
			time.Sleep(memoryReportEvery)
			return c.importLargeSeries("n1", "afterwards")
		})
		c.checkAll()
		c.sameHashes()
	})
}
