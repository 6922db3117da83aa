package cluster

import (
	"errors"
	"maps"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// delete deletes from one of the written series at a node, and notes it.
func (c *trio) delete(at, series string, minT, maxT int64) {
	c.t.Helper()
	c.await("a delete", func() error { return c.tryDelete(at, series, minT, maxT) })
	key := labels.FromStrings("__name__", "m", "s", series).String()
	for _, m := range []map[string]map[int64]uint64{c.acked, c.sent} {
		maps.DeleteFunc(m[key], func(t int64, _ uint64) bool { return t >= minT && t <= maxT })
	}
}

func (c *trio) tryDelete(at, series string, minT, maxT int64) error {
	return c.nodes[at].db.Delete(c.t.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "s", series)}}, minT, maxT)
}

func (c *trio) purge(name string) error {
	return c.nodes[name].db.Purge(c.t.Context(), c.nodes[name].node.SyncAll)
}

// TestDelete checks that deleted samples are gone on all nodes, including one that was down, before and after a purge.
func TestDelete(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.startAll()
		c.mustWrite("n1", 0, 100)
		c.await("readiness", c.nodes["n1"].node.Ready)
		c.delete("n2", "1", math.MinInt64, math.MaxInt64)
		c.flush("n2")
		c.checkAll()

		c.stop("n3")
		c.delete("n1", "2", 10_000, 50_000)
		c.mustWrite("n2", 20, 10) // at times that were deleted
		if err := c.purge("n1"); err != nil {
			t.Fatal(err)
		}
		c.delete("n2", "3", 0, 70_000)
		c.start("n3")
		c.checkAll()
		c.sameHashes()
		for _, name := range []string{"n3", "n2"} {
			if err := c.purge(name); err != nil {
				t.Fatal(err)
			}
			if n := c.nodes[name].db.Stats().Deletes; n > 0 {
				t.Errorf("%s has %d deletes left to do", name, n)
			}
		}
		c.checkAll()
		c.sameHashes()
	})
}

// TestPurgedSeriesLeaveLimit checks that a purge at any node makes room under max-series-per-metric.
func TestPurgedSeriesLeaveLimit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		c.flush("n2")
		db := c.nodes["n2"].db
		db.SetSeriesLimits(engine.SeriesLimits{PerMetric: 10})
		write := func() error {
			return db.Write(t.Context(), labels.FromStrings("__name__", "m", "s", "10"), time.Unix(1, 0), 1)
		}
		if err := write(); !errors.Is(err, model.ErrSeriesLimit) {
			t.Fatalf("got %v, want ErrSeriesLimit", err)
		}
		c.delete("n1", "1", math.MinInt64, math.MaxInt64)
		c.await("a purge", func() error { return c.purge("n2") })
		if err := write(); err != nil {
			t.Error(err)
		}
	})
}
