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

// TestHistoryLeavesMemoryForActiveSeries imports five times as many series as fit on the leader or on a follower.
func TestHistoryLeavesMemoryForActiveSeries(t *testing.T) {
	for _, small := range []string{"n1", "n3"} {
		t.Run(small, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTrioWithSmallNode(t, small)
				importSeries := func(metric string) {
					b := &model.Batch{}
					for i := range 100 {
						b.Add(labels.FromStrings("__name__", metric, "id", fmt.Sprintf("%010000d", i)), time.Unix(1, 0), 1)
					}
					c.note(c.sent, b)
					res, err := c.nodes["n2"].db.Append(model.WithHistory(t.Context()), b)
					require.NoError(t, errors.Join(err, res.Err()), "import of %s", metric)
					c.note(c.acked, b)
				}
				importSeries("before")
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
				importSeries("while_full")
				c.checkAll()
				c.sameHashes()
			})
		})
	}
}
