package cluster

import (
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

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

// awaitGracePeriod runs maintenance until a node reports the end of its grace period.
func (c *trio) awaitGracePeriod(name string) {
	c.t.Helper()
	c.await("the grace period", func() error {
		c.upkeep()
		if w := c.nodes[name].db.Stats().Withheld; w == nil || w.Until.IsZero() {
			return fmt.Errorf("%s has %+v", name, w)
		}
		return nil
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
			o.Clock, o.Retention, o.RetentionRules = clk, 10*day, configured[name]
		}
		expire := func(series string, keep time.Duration) {
			for _, s := range series {
				key := labels.FromStrings("__name__", "m", "s", string(s)).String()
				for _, m := range []map[string]map[int64]uint64{c.acked, c.sent} {
					maps.DeleteFunc(m[key], func(at int64, _ uint64) bool { return at < clk.Now().Add(-keep).UnixMilli() })
				}
			}
		}
		c.old = "n3"
		c.startAll()
		c.mustWrite("n1", clk.Now().Unix(), 10)
		c.flush("n2")
		clk.Advance(20 * day)
		c.awaitGracePeriod("n1")
		clk.Advance(2 * time.Hour)
		c.upkeep()
		c.checkAll() // not even the default retention applies, because it would delete the series of rule 1
		if c.raised("n1") || !c.nodes["n1"].db.Stats().RulesPending {
			t.Fatal("the rules were used although n3 does not support them")
		}

		c.stop("n3")
		c.old = ""
		c.start("n3")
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
		c.awaitGracePeriod("n3")
		c.checkAll()
		c.sameHashes()

		// After its grace period, n3 applies its own retention to the shards that it leads, on all replicas.
		clk.Advance(time.Hour)
		c.await("the removal of the rules", func() error {
			if c.upkeep(); !c.nodes["n1"].db.Stats().RulesPending {
				return errors.New("n1 still has its rules in all shards")
			}
			return nil
		})
		c.equalHashes()
	})
}
