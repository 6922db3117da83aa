package cluster

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// awaitRules runs maintenance until every node has its configured retention rules in effect.
func (c *trio) awaitRules() {
	c.t.Helper()
	c.await("the retention rules", func() error {
		c.upkeep()
		for name, m := range c.nodes {
			if st := m.db.Stats(); st.RulesPending {
				return fmt.Errorf("they are pending on %s; withheld: %+v", name, st.Withheld)
			}
		}
		return nil
	})
}

// awaitPolicy runs maintenance until every node has recorded a policy that satisfies a condition.
func (c *trio) awaitPolicy(ok func(engine.RetentionSettings) bool) {
	c.t.Helper()
	c.await("the recorded policy", func() error {
		c.upkeep()
		for name, m := range c.nodes {
			if s := m.db.Retention(); !ok(s) {
				return fmt.Errorf("%s has %+v; warnings: %q", name, s, m.db.RetentionWarnings())
			}
		}
		return nil
	})
}

// awaitWarning runs maintenance until each of the nodes has a retention warning that contains a text.
func (c *trio) awaitWarning(text string, names ...string) {
	c.t.Helper()
	c.await("the warning", func() error {
		c.upkeep()
		for _, name := range names {
			if got := c.nodes[name].db.RetentionWarnings(); !strings.Contains(strings.Join(got, " "), text) {
				return fmt.Errorf("%s has %q, want %q", name, got, text)
			}
		}
		return nil
	})
}

// awaitWithheld runs maintenance until a node reports a deletion that waits for a confirmation.
func (c *trio) awaitWithheld(name string) {
	c.t.Helper()
	c.await("the withheld deletion", func() error {
		c.upkeep()
		if c.nodes[name].db.Stats().Withheld == nil {
			return fmt.Errorf("%s reports none", name)
		}
		return nil
	})
}

// confirmRetention confirms any deletion that waits, through one node.
func (c *trio) confirmRetention(name string) {
	c.t.Helper()
	c.await("the confirmation", func() error {
		c.upkeep()
		return c.nodes[name].db.ConfirmRetention(c.t.Context())
	})
}

// TestRetentionConfirmation loads a reduction with a rolling restart, and confirms it through one node.
func TestRetentionConfirmation(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const day = 24 * time.Hour
		clk := clock.NewManual(time.Date(2026, 1, 2, 12, 10, 0, 0, time.UTC))
		retention := 100 * day
		c := emptyTrio(t, Options{}, nil)
		c.engine = func(_ string, o *engine.Options) {
			o.Clock = clk
			o.Retention = retention
		}
		c.startAll()
		c.mustWrite("n1", clk.Now().Add(-50*day).Unix(), 10)
		c.awaitPolicy(func(s engine.RetentionSettings) bool { return s.Retention == retention })

		shorter := engine.RetentionSettings{Retention: 10 * day}

		// A confirmation does not replace the agreement of all nodes.
		require.NoError(t, c.nodes["n2"].db.SetRetention(t.Context(), shorter))
		for name, m := range c.nodes {
			require.ErrorIs(t, m.db.ConfirmRetention(t.Context()), engine.ErrRetentionNotAgreed, name)
		}

		retention = shorter.Retention
		for _, name := range []string{"n1", "n2", "n3"} {
			c.stop(name)
			c.start(name)
		}
		for name, m := range c.nodes {
			c.leads(name, true)
			c.awaitWithheld(name)
			require.EqualValues(t, 100, m.db.Stats().Withheld.Samples, name)
		}
		clk.Advance(90 * time.Minute)
		c.upkeep()
		c.checkAll()

		c.confirmRetention("n3")
		c.await("the deletion", func() error {
			c.upkeep()
			if c.holds(0, math.MaxInt64) {
				return errors.New("the samples are still there")
			}
			return nil
		})
		for name, m := range c.nodes {
			require.Nil(t, m.db.Stats().Withheld, name)
		}
		clear(c.acked)
	})
}

// TestRetentionRules checks that rules wait until all nodes support them, and then have the same effect
// on every replica, including one that was down and one that has no rules in its configuration.
func TestRetentionRules(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const day = 24 * time.Hour
		rule := func(s string, keep time.Duration) model.RetentionRule {
			return model.RetentionRule{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "s", s)}, Keep: keep}
		}
		rules := []model.RetentionRule{rule("[0-2]", -1), rule("[2-5]", day)}
		clk := clock.NewManual(time.Date(2026, 1, 2, 12, 10, 0, 0, time.UTC))
		configured := map[string][]model.RetentionRule{"n1": rules, "n2": rules, "n3": rules}
		c := emptyTrio(t, Options{}, nil)
		c.engine = func(name string, o *engine.Options) {
			o.Clock = clk
			o.Retention = 10 * day
			o.RetentionRules = configured[name]
		}
		expire := func(series string, keep time.Duration) {
			for _, s := range series {
				key := labels.FromStrings("__name__", "m", "s", string(s)).String()
				for _, m := range []map[string]map[int64]uint64{c.acked, c.sent} {
					maps.DeleteFunc(m[key], func(at int64, _ uint64) bool { return at < clk.Now().Add(-keep).UnixMilli() })
				}
			}
		}
		c.startAll()
		c.mustWrite("n1", clk.Now().Unix(), 10)
		c.flush("n2")
		clk.Advance(20 * day)
		c.upkeep()
		clk.Advance(2 * time.Hour)
		c.upkeep()
		c.mustWrite("n2", clk.Now().Unix(), 10)
		c.awaitRules()
		expire("3456789", day)
		c.checkAll()
		c.sameHashes()

		c.stop("n3")
		clk.Advance(25*time.Hour + 10*time.Minute)
		c.awaitRules()
		expire("345", day)
		c.flush("n1")
		c.upkeep()
		configured["n3"] = nil
		c.start("n3")
		c.leads("n3", true)
		c.awaitWarning("retention-rules is not set", "n3")
		for range 2 {
			clk.Advance(time.Hour)
			c.upkeep()
		}
		c.checkAll()
		c.sameHashes()
	})
}

// TestShorterRetentionNeedsEveryMember changes the retention node by node, with a member that has no
// replicas. It must wait for a member that is down, until that member is removed.
func TestShorterRetentionNeedsEveryMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		clk := clock.NewManual(time.Date(2026, 1, 2, 12, 10, 0, 0, time.UTC))
		configured := map[string]time.Duration{"n1": 1000 * policyDay, "n2": 1000 * policyDay, "n3": 1000 * policyDay}
		c := emptyTrio(t, Options{}, nil)
		c.engine = func(name string, o *engine.Options) { o.Clock, o.Retention = clk, configured[name] }
		c.startAll()
		old := clk.Now().Add(-400 * policyDay).Unix()
		c.mustWrite("n1", old, 10)
		c.awaitPolicy(func(s engine.RetentionSettings) bool { return s.Retention == 1000*policyDay })
		c.join("n4", "n1")
		c.awaitWarning("retention is not set", "n4")
		c.mustWrite("n4", old+10, 10)
		keepsAll := func() {
			t.Helper()
			for range 2 {
				clk.Advance(time.Hour)
				c.upkeep()
			}
			c.checkAll()
		}
		shorten := func(name string) {
			t.Helper()
			if err := c.nodes[name].db.SetRetention(t.Context(), engine.RetentionSettings{Retention: 30 * policyDay}); err != nil {
				t.Fatal(err)
			}
		}
		shorten("n1")
		c.awaitWarning("differ from those of n1.", "n2", "n3", "n4")
		keepsAll()
		shorten("n2")
		shorten("n3")
		c.awaitWarning("differ from those of n4.", "n1", "n2", "n3")
		keepsAll()
		shorten("n4") // which has no samples that require a confirmation
		c.awaitWithheld("n1")
		keepsAll()
		c.stop("n4")
		c.awaitWarning("started or removed: n4", "n1", "n2", "n3")
		keepsAll()
		c.await("the removal", func() error { return c.nodes["n1"].node.RemoveNode(t.Context(), "n4", true) })
		c.confirmRetention("n1")
		c.await("the deletion", func() error {
			if c.upkeep(); c.holds(old*1000, (old+20)*1000) {
				return errors.New("the old samples are still there")
			}
			return nil
		})
	})
}

// TestNewClusterHasDefaultRetention checks that the default is recorded without waiting for maintenance,
// and is inferred from the shards if there is no record, as after an upgrade.
func TestNewClusterHasDefaultRetention(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.engine = func(_ string, o *engine.Options) { o.Retention = 0 }
		c.startAll()
		c.mustWrite("n1", time.Now().Unix(), 10)
		c.await("the default", func() error {
			if got := c.nodes["n2"].db.Retention().Retention; got != 395*policyDay {
				return fmt.Errorf("the retention is %s", got)
			}
			return nil
		})
		c.await("a cutoff in every shard", func() error {
			c.upkeep()
			for i := range 4 {
				if c.flush("n1"); c.nodes["n1"].node.replicas.Shard(i).Manifest().Cut == math.MinInt64 {
					return fmt.Errorf("shard %d has none", i)
				}
			}
			return nil
		})
		if err := c.nodes["n1"].db.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{{Key: "retention-policy/00", Delete: true}}}); err != nil {
			t.Fatal(err)
		}
		c.awaitPolicy(func(s engine.RetentionSettings) bool { return s.Retention == 395*policyDay })
	})
}

// TestDryRunOfSizeLimit queries a node that has no blocks.
func TestDryRunOfSizeLimit(t *testing.T) {
	clk := clock.NewManual(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC))
	withFleet(t, "----", Options{}, func(t *testing.T, c *fleet) {
		holders := c.first().clusterMap.Current().Shards[0].Replicas
		empty := c.nodes[c.names()[slices.IndexFunc(c.names(), func(name string) bool { return !slices.Contains(holders, name) })]]
		var stored int64
		for _, name := range holders {
			c.flush(name)
		}
		for _, samples := range c.acked {
			stored += int64(len(samples))
		}
		next := engine.RetentionSettings{Retention: -1, Bytes: 1}
		preview := func() string {
			t.Helper()
			effects, warnings, err := empty.db.PreviewRetentionSettings(t.Context(), empty.node.Reader(), next)
			require.NoError(t, err)
			require.Equal(t, stored, effects[0].Samples)
			return fmt.Sprint(warnings)
		}
		require.NotContains(t, preview(), "did not report")
		c.stop(holders[0])
		c.await("a leader", func() error { return c.consistent(empty) })
		require.Contains(t, preview(), "did not report the size of their blocks: "+holders[0])
		c.start(holders[0])

		for _, m := range c.nodes {
			require.NoError(t, m.db.SetRetention(t.Context(), next))
		}
		c.awaitWithheld(holders[1])
		require.True(t, c.holds(0, math.MaxInt64))
		clk.Advance(time.Hour)
		c.confirmRetention(empty.node.name)
		c.awaitPolicy(func(s engine.RetentionSettings) bool { return s.Bytes == 1 })
		c.upkeep()
		require.False(t, c.holds(0, math.MaxInt64))
	}, oneShard, func(o *engine.Options) { o.Clock = clk })
}

// TestDifferingSizeLimitsAfterUpgrade removes the record, which a cluster of an older version lacks.
func TestDifferingSizeLimitsAfterUpgrade(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.engine = func(name string, o *engine.Options) {
			o.RetentionBytes = map[string]int64{"n1": 1, "n2": 3 << 30, "n3": 2 << 30}[name]
		}
		c.startAll()
		c.mustWrite("n1", 0, 10)
		c.flush("n1")
		largest := func(s engine.RetentionSettings) bool { return s.Bytes == 3<<30 }
		c.awaitPolicy(largest)
		require.NoError(t, c.nodes["n1"].db.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{{Key: "retention-policy/00", Delete: true}}}))
		c.checkAll()
		c.awaitPolicy(largest)
		c.checkAll()
	})
}
