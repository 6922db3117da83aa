package live_test

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/shard/model"
)

// TestRetentionRuleAdvances checks that live queries and the result cache drop a sample when the cutoff
// of its rule passes it.
func TestRetentionRuleAdvances(t *testing.T) {
	for _, expr := range []string{`count_over_time(m[2h])`, `count_over_time(m[2h]) + 0`} {
		r := newRig(t, live.Options{Delay: -1})
		cached, err := query.New(r.db, &query.Options{Clock: r.clock, CacheBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		hour := start.Truncate(time.Hour)
		keep := start.Add(3 * time.Second).Sub(hour) // the cutoff reaches the hour in 3 seconds
		if err := r.db.SetRetentionRules(t.Context(), []model.RetentionRule{{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}, Keep: keep}}); err != nil {
			t.Fatal(err)
		}
		r.append(gauge("a", hour.UnixMilli()-1000, 1))
		r.append(gauge("a", hour.UnixMilli(), 1))
		c := r.subscribe(live.Request{Query: expr})
		for _, want := range []float64{2, 2, 1, 1} {
			r.clock.Advance(time.Second)
			if err := r.db.Maintain(t.Context()); err != nil {
				t.Fatal(err)
			}
			res, err := cached.Range(t.Context(), expr, hour, hour.Add(10*time.Minute), time.Second, query.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if m, err := res.Matrix(); err != nil || len(m) != 1 || m[0].Floats[300].F != want {
				t.Errorf("%s: a cached query does not return %v: %v", expr, want, err)
			}
			res.Close()
			c.until(r.clock.Now().UnixMilli())
		}
		c.check(r.clock.Now().UnixMilli())
		if cached.CacheStats().Hits == 0 {
			t.Errorf("%s was not cached", expr)
		}
	}
}
