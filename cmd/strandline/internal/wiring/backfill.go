package wiring

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
)

func (c *Core) newBackfills(catalog *rules.Catalog) *rules.Backfills {
	o := &rules.BackfillOptions{Engine: c.Query, Reader: c.stored, StoredKey: c.Ingest.KeyAfterDrops,
		LatestCutoff:         func(context.Context) (int64, error) { return c.DB.Stats().Cut, nil },
		HasHadRetentionRules: func(context.Context) bool { return c.DB.HasHadRetentionRules() },
		ExpiredBefore: func(selector []*labels.Matcher) int64 {
			return expiredBefore(c.DB.Retention(), c.DB.Stats().Cut, selector, time.Now())
		}}
	return rules.NewBackfills(catalog, *extend(c.ext.Backfills, o))
}

// expiredBefore returns the time in milliseconds before which retention may have removed samples that a selector
// matches. cutoff is that of all series, which includes the effect of retention-bytes.
func expiredBefore(s engine.RetentionSettings, cutoff int64, selector []*labels.Matcher, now time.Time) int64 {
	everything := model.RetentionRule{}
	for _, r := range append(slices.Clone(s.Rules), everything) {
		both := model.RetentionRule{Matchers: slices.Concat(selector, r.Matchers)}
		if keep := cmp.Or(r.Keep, s.Retention); keep > 0 && !both.Contradictory() {
			cutoff = max(cutoff, now.Add(-keep).UnixMilli())
		}
		if (&model.RetentionRule{Matchers: selector}).ShadowedBy([]model.RetentionRule{r}) >= 0 {
			break
		}
	}
	return cutoff
}
