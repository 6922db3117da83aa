package wiring

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

func (c *Core) newBackfills(catalog *rules.Catalog) *rules.Backfills {
	o := &rules.BackfillOptions{Engine: c.Query, Reader: c.stored, StoredKey: c.Ingest.KeyAfterDrops,
		LatestCutoff: func(context.Context) (int64, error) { return c.DB.Stats().Cut, nil },
		RemovedByRulesBefore: func(selector []*labels.Matcher) int64 {
			return latestMatchingCutoff(selector, c.DB.AppliedRetentionRules()...)
		},
		ExpiredBefore: func(selector []*labels.Matcher) int64 {
			return expiredBefore(c.DB.Retention(), c.DB.Stats().Cut, selector, time.Now())
		}}
	return rules.NewBackfills(catalog, *extend(c.ext.Backfills, o))
}

// expiredBefore returns the time in milliseconds before which retention may have removed samples that a selector
// matches. cutoff is that of all series, which includes the effect of retention-bytes.
func expiredBefore(s engine.RetentionSettings, cutoff int64, selector []*labels.Matcher, now time.Time) int64 {
	var rules shard.Cutoffs
	everything := model.RetentionRule{}
	for _, r := range append(slices.Clone(s.Rules), everything) {
		rule := shard.Cutoff{Match: r.Matchers, T: math.MinInt64}
		if keep := cmp.Or(r.Keep, s.Retention); keep > 0 {
			rule.T = now.Add(-keep).UnixMilli()
		}
		rules = append(rules, rule)
	}
	return max(cutoff, latestMatchingCutoff(selector, rules))
}

// latestMatchingCutoff returns the latest cutoff of any rule that can apply to a series that a selector matches.
func latestMatchingCutoff(selector []*labels.Matcher, lists ...shard.Cutoffs) int64 {
	selected := model.RetentionRule{Matchers: selector}
	cutoff := int64(math.MinInt64)
	for _, rules := range lists {
		for _, r := range rules {
			both := model.RetentionRule{Matchers: slices.Concat(selector, []*labels.Matcher(r.Match))}
			if !both.Contradictory() {
				cutoff = max(cutoff, r.T)
			}

			// The first match wins, so the later rules apply to none of the selected series.
			if selected.ShadowedBy([]model.RetentionRule{{Matchers: r.Match}}) >= 0 {
				break
			}
		}
	}
	return cutoff
}
