package cluster

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// TestDownsampling checks that every node returns the same downsampled data: one that has compacted, one
// that was down, and one that has no replicas and reads from the others.
//
//tier:long
func TestDownsampling(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		clk := clock.NewManual(time.Unix(20*24*3600, 0))
		c := emptyTrio(t, Options{CommitTimeout: 20 * time.Second}, nil)
		rules := []model.RetentionRule{{Keep: -1}}
		c.engine = func(_ string, o *engine.Options) { o.Clock, o.RetentionRules = clk, rules }
		c.startAll()
		c.mustWrite("n1", 0, 3700)
		c.join("n4", "n1")
		c.awaitRules()
		c.flush("n1")
		aligned := []string{`sum by (s) (rate(m[5m]))`, `increase(m[30m])`, `m`}
		raw := map[string]string{}
		for _, expr := range aligned {
			raw[expr], _ = c.evaluate(c.working()["n1"], "n1", expr, 30*time.Minute)
		}

		rules = []model.RetentionRule{{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "s", "[0-6]")}, DownsampleAfter: 8 * 24 * time.Hour}}
		for _, m := range c.nodes {
			if err := m.db.SetRetentionRules(t.Context(), rules); err != nil {
				t.Fatal(err)
			}
		}
		c.awaitWithheld("n1")
		c.confirmRetention("n1")
		c.awaitPolicy(func(s engine.RetentionSettings) bool { return s.Rules[0].DownsampleAfter > 0 })
		c.stop("n3")
		c.await("the downsampling", func() error {
			c.upkeep()
			if n := c.downsampledSeries("n1"); n != 7 {
				return fmt.Errorf("%d series are downsampled", n)
			}
			return nil
		})
		c.mustWrite("n2", 600, 1) // a retry
		c.flush("n1")
		c.upkeep()
		c.start("n3")
		c.sameHashes()
		if got := c.nodes["n1"].db.Stats().BlockSamples; got[0]+got[1]+got[2] > 4*3700 {
			t.Errorf("n1 has %v samples on disk", got)
		}
		engines := c.working()
		for name, q := range engines {
			if n := c.downsampledSeries(name); n != 7 {
				t.Errorf("%s: %d series are downsampled", name, n)
			}
			for _, expr := range aligned {
				if got, _ := c.evaluate(q, name, expr, 30*time.Minute); got != raw[expr] {
					t.Errorf("%s: %s is\n%s\nwant\n%s", name, expr, got, raw[expr])
				}
			}
			for _, expr := range append(aligned, `max(changes(m[5m]))`, `max(rate(m[5m]))`, `rate(m[5m])`) {
				want, wantNotes := c.evaluate(engines["n1"], "n1", expr, 7*time.Minute)
				if got, notes := c.evaluate(q, name, expr, 7*time.Minute); got != want || len(notes) == 0 || !reflect.DeepEqual(notes, wantNotes) {
					t.Errorf("%s: %s is\n%s with %q\nwant\n%s with %q", name, expr, got, notes, want, wantNotes)
				} else if expr == `max(rate(m[5m]))` && !strings.Contains(fmt.Sprint(notes), "max is applied to estimates") {
					t.Errorf("%s: %s has only the annotations %q", name, expr, notes)
				}
			}
		}

		for _, m := range c.nodes {
			if err := m.db.SetRetentionRules(t.Context(), []model.RetentionRule{{Keep: -1}}); err != nil {
				t.Fatal(err)
			}
		}
		c.awaitPolicy(func(s engine.RetentionSettings) bool { return s.Rules[0].DownsampleAfter == 0 })
		c.await("the record of the downsampling on the node without replicas", func() error {
			clk.Advance(time.Second)
			if before := c.nodes["n4"].db.DownsampledBefore(); before < 3700_000 {
				return fmt.Errorf("data is downsampled before %d", before)
			}
			return nil
		})
		for name, m := range c.nodes { // exports depend on it
			if before := m.db.DownsampledBefore(); before < 3700_000 {
				t.Errorf("%s: without the rule, data is downsampled before %d, want all of it", name, before)
			}
		}
	})
}

// TestNewestLevelImpliesNoDownsampling matters because every cluster reaches that level.
func TestNewestLevelImpliesNoDownsampling(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.startAll()
		c.awaitFloor()
		for name, m := range c.nodes {
			if before := m.db.DownsampledBefore(); before != math.MinInt64 {
				t.Errorf("%s: data is downsampled before %d", name, before)
			}
		}
	})
}

// evaluate returns the result of a query over the first hour, and its annotations about downsampling.
func (c *trio) evaluate(q *query.Engine, at, expr string, step time.Duration) (string, []string) {
	c.t.Helper()
	ctx, _, err := c.nodes[at].node.Sync(c.t.Context(), Wanted{Level: Linearizable})
	if err != nil {
		c.t.Fatal(err)
	}
	res, err := q.Range(ctx, expr, time.Unix(0, 0), time.Unix(3600, 0), step, query.QueryOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	defer res.Close()
	warnings, infos := query.Notes(expr, res.Warnings, 0)
	slices.Sort(warnings)
	return res.String(), slices.DeleteFunc(append(warnings, infos...), func(s string) bool { return !strings.Contains(s, "downsampled") })
}

// downsampledSeries counts the series of which a node returns less than a tenth of the samples.
func (c *trio) downsampledSeries(at string) (n int) {
	ctx, _, err := c.nodes[at].node.Sync(c.t.Context(), Wanted{Level: Linearizable})
	if err != nil {
		return 0
	}
	sel, err := model.Select(ctx, c.nodes[at].node.Reader(), everything())
	if err != nil {
		return 0
	}
	defer sel.Close()
	for _, s := range sel.Series {
		if cols := (model.Columns{}); s.Read(&cols) == nil && len(cols.T) < 370 && len(cols.Estimates) > 0 {
			n++
		}
	}
	return n
}

// TestHistoryInNewCluster checks that imported history waits for a confirmation only if the shards have not
// applied the downsampling rule yet.
func TestHistoryInNewCluster(t *testing.T) {
	start := func(t *testing.T) *trio {
		clk := clock.NewManual(time.Unix(60*24*3600, 0))
		c := emptyTrio(t, Options{CommitTimeout: 20 * time.Second}, nil)
		rules := []model.RetentionRule{{Keep: -1, DownsampleAfter: 8 * 24 * time.Hour}}
		c.engine = func(_ string, o *engine.Options) { o.Clock, o.RetentionRules = clk, rules }
		c.startAll()
		return c
	}
	t.Run("before the rule is applied", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T) {
			c := start(t)
			c.mustWrite("n1", 0, 1900)
			c.awaitWithheld("n1")
		})
	})
	t.Run("afterwards", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T) {
			c := start(t)
			c.await("the rule", func() error {
				c.upkeep()
				for name, m := range c.nodes {
					if m.db.DownsampledBefore() <= 0 {
						return fmt.Errorf("%s has not applied it", name)
					}
				}
				return nil
			})
			c.upkeep()
			c.mustWrite("n1", 0, 1900)
			c.flush("n1")
			c.await("downsampling without a confirmation", func() error {
				c.upkeep()
				if c.downsampledSeries("n1") == 0 {
					return fmt.Errorf("no series is downsampled; withheld: %+v", c.nodes["n1"].db.Stats().Withheld)
				}
				return nil
			})
		})
	})
}
