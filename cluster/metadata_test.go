package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// hastyClock shortens long waits, because half an hour of Raft heartbeats is slow even in virtual time.
type hastyClock struct{ clock.Real }

func (c hastyClock) After(d time.Duration) (<-chan time.Time, func()) {
	return c.Real.After(min(d, 15*time.Second))
}

// TestMetadataExpiresOnAllNodes includes a node that is down while the metadata expires.
func TestMetadataExpiresOnAllNodes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.engine = func(_ string, o *engine.Options) { o.Clock = hastyClock{} }
		c.mustWrite("n1", 0, 10)
		mds := []model.Metadata{{Metric: "m", Type: "gauge"}, {Metric: "unused", Type: "gauge"}}
		if _, err := c.nodes["n1"].db.Append(t.Context(), &model.Batch{Metadata: mds}); err != nil {
			t.Fatal(err)
		}
		expect := func(want []model.Metadata) {
			for name, m := range c.nodes {
				c.await("the metadata of "+name, func() error {
					if got, err := m.db.Metadata(t.Context(), ""); err != nil || !slices.Equal(got, want) {
						return fmt.Errorf("got %v, %v", got, err)
					}
					return nil
				})
			}
		}
		expect(mds)
		for _, name := range []string{"n1", "n2"} { // the entries found at startup expire first
			c.stop(name)
			c.start(name)
		}
		c.stop("n3")
		time.Sleep(35 * time.Second)
		c.start("n3")
		expect(mds[:1])
	})
}
