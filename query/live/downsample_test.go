package live_test

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/shard/model"
)

// TestDownsampledWindow checks that live queries read estimates as range queries do, and read them
// again when a late sample replaces one.
func TestDownsampledWindow(t *testing.T) {
	for _, expr := range []string{`count_over_time(m[30d])`, `sum_over_time(m[30d])`, `last_over_time(m[30d])`} {
		r := newRig(t, live.Options{Delay: -1})
		if err := r.db.SetRetentionRules(t.Context(), []model.RetentionRule{{DownsampleAfter: 24 * time.Hour}}); err != nil {
			t.Fatal(err)
		}
		old := start.Add(-10 * 24 * time.Hour).Truncate(time.Hour).UnixMilli()
		for i := range int64(30) {
			r.append(gauge("a", old+i*60_000, float64(i)))
		}
		for _, step := range []func() error{func() error { return r.db.Flush(t.Context()) }, func() error { return r.db.Maintain(t.Context()) }} {
			if err := step(); err != nil {
				t.Fatal(err)
			}
		}
		sel, err := model.Select(t.Context(), r.db, &model.SelectRequest{MinT: old, MaxT: start.UnixMilli()})
		if err != nil {
			t.Fatal(err)
		}
		if c := (model.Columns{}); sel.Series[0].Read(&c) != nil || len(c.Estimates) == 0 {
			t.Fatal("the series is not downsampled")
		}
		sel.Close()
		c := r.subscribe(live.Request{Query: expr})
		for i := range 4 {
			if i == 2 {
				r.append(gauge("a", old+600_500, 10))
			}
			r.clock.Advance(time.Second)
			c.until(r.clock.Now().UnixMilli())
		}
		now := r.clock.Now().UnixMilli()
		c.check(now)
		if s := c.steps[now]; len(s.Infos) != 1 || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "have replaced estimates") {
			t.Errorf("%s has the warnings %q and the infos %q", expr, s.Warnings, s.Infos)
		}
	}
}
