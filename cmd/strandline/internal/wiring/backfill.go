package wiring

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

func (c *Core) newBackfills(catalog *rules.Catalog) *rules.Backfills {
	o := &rules.BackfillOptions{Engine: c.Query, Reader: c.Stored, StoredKey: c.Ingest.KeyAfterDrops,
		LatestCutoff: c.latestCutoff,
		RemovedByRulesBefore: func(selector []*labels.Matcher) int64 {
			return latestMatchingCutoff(selector, c.DB.AppliedRetentionRules()...)
		},
		ExpiredBefore: func(selector []*labels.Matcher) int64 {
			return expiredBefore(c.DB.Retention(), c.DB.Stats().Cut, selector, time.Now())
		}}
	return rules.NewBackfills(catalog, *o)
}

// callCutoff returns the latest retention cutoff of the shards of a node, in milliseconds.
var callCutoff = httpjson.Call[httpjson.NoQuery, int64]{Path: "/backfills/cutoff", Timeout: 5 * time.Second}

func handleCutoff(db *engine.DB) httpjson.CallHandler {
	return callCutoff.Handle(func(context.Context, httpjson.NoQuery) (int64, error) { return db.Stats().Cut, nil })
}

// latestCutoff returns the latest retention cutoff of any shard. With retention-bytes, it differs between the nodes.
func (c *Core) latestCutoff(ctx context.Context) (int64, error) {
	cutoff := c.DB.Stats().Cut
	others, errs := callCutoff.OnOthers(ctx, c.Node, httpjson.NoQuery{})

	// The missing node may have the latest cutoff, and a backfill before it would store results of incomplete input.
	if len(errs) > 0 {
		name := slices.Min(slices.Collect(maps.Keys(errs)))
		return 0, fmt.Errorf("cannot get the retention cutoff of node %s: %w", name, errs[name])
	}

	for _, other := range others {
		cutoff = max(cutoff, other)
	}
	return cutoff, nil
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
