package app

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
)

func newBackfills(front *frontend, store *storage, q *query.Engine, catalog *rules.Catalog) *rules.Backfills {
	return rules.NewBackfills(catalog, rules.BackfillOptions{Engine: q, Reader: store.reader(), StoredKey: front.ingest.KeyAfterDrops,
		LatestCutoff: func(ctx context.Context) (int64, error) { return latestCutoff(ctx, store) },
		ExpiredBefore: func(selector []*labels.Matcher) int64 {
			return expiredBefore(store.db.Retention(), store.db.Stats().Cut, selector, time.Now())
		}})
}

// callCutoff returns the latest retention cutoff of the shards of a node, in milliseconds.
var callCutoff = httpjson.Call[httpjson.NoQuery, int64]{Path: "/backfills/cutoff", Timeout: 5 * time.Second}

func handleCutoff(store *storage) httpjson.CallHandler {
	return callCutoff.Handle(func(context.Context, httpjson.NoQuery) (int64, error) { return store.db.Stats().Cut, nil })
}

// latestCutoff returns the latest retention cutoff of any shard. With retention-bytes, it differs between the nodes.
func latestCutoff(ctx context.Context, store *storage) (int64, error) {
	cutoff := store.db.Stats().Cut
	if store.cluster == nil {
		return cutoff, nil
	}
	others, errs := callCutoff.OnOthers(ctx, store.cluster, httpjson.NoQuery{})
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
