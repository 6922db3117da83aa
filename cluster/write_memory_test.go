package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// TestLeaderLimitsSeriesMemory floods a cluster through a node without replicas, which has no series
// in its own memory. The leaders reject new series, and the replicas stay equal.
func TestLeaderLimitsSeriesMemory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.engine = func(_ string, o *engine.Options) { o.SeriesBytes = 200_000 }
		c.startAll()
		c.mustWrite("n1", 0, 1)
		c.join("n4", "n1")
		stored := 0
		for i := range 40 {
			b := &model.Batch{}
			b.Add(labels.FromStrings("__name__", "flood", "id", fmt.Sprintf("%010000d", i)), time.Unix(1, 0), 1)
			c.note(c.sent, b)
			res, err := c.nodes["n4"].db.Append(t.Context(), b)
			if err != nil || res.Samples == 0 && !errors.Is(res.Err(), model.ErrSeriesLimit) {
				t.Fatal(err, res.Err())
			}
			stored += res.Samples
			for _, name := range []string{"n1", "n2", "n3"} { // every leader has applied it
				if _, _, err := c.nodes[name].node.Sync(t.Context(), Wanted{Applied: res.Applied, Held: true}); err != nil {
					t.Fatal(err)
				}
			}
		}
		if stored < 18 || stored > 20 {
			t.Errorf("%d series of 10,000 bytes fit in 200,000 bytes", stored)
		}
		c.mustWrite("n4", 1, 1)
		c.checkAll()
		c.sameHashes()
	})
}
