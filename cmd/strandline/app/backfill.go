package app

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/rules"
)

// callCutoff returns the latest retention cutoff of the shards of a node, in milliseconds.
var callCutoff = httpjson.Call[httpjson.NoQuery, int64]{Path: "/backfills/cutoff", Timeout: 5 * time.Second}

func handleCutoff(store *storage) httpjson.CallHandler {
	return callCutoff.Handle(func(context.Context, httpjson.NoQuery) (int64, error) { return store.db.Stats().Cut, nil })
}

// latestCutoff returns the latest retention cutoff of any shard of a cluster. With retention-bytes, it differs between the nodes.
func latestCutoff(ctx context.Context, store *storage) (int64, error) {
	cutoff := store.db.Stats().Cut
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

// callHadRetentionRules reports whether any retention rule has ever been in effect in the shards of a node.
var callHadRetentionRules = httpjson.Call[httpjson.NoQuery, bool]{Path: "/backfills/had-retention-rules", Timeout: 5 * time.Second}

func handleHadRetentionRules(store *storage) httpjson.CallHandler {
	return callHadRetentionRules.Handle(func(context.Context, httpjson.NoQuery) (bool, error) {
		return store.db.HasHadRetentionRules(), nil
	})
}

// hasHadRetentionRules reports whether any retention rule has ever been in effect in a cluster. Rules apply to all shards, so
// one replica is sufficient, but this node may have none. Nodes that are down or run an older release are skipped.
func hasHadRetentionRules(ctx context.Context, store *storage) bool {
	if store.db.HasHadRetentionRules() {
		return true
	}

	others, _ := callHadRetentionRules.OnOthers(ctx, store.cluster, httpjson.NoQuery{})
	return slices.Contains(slices.Collect(maps.Values(others)), true)
}

// extendBackfills is wiring.Extensions.Backfills.
func (s *services) extendBackfills(o *rules.BackfillOptions) {
	if s.store.cluster != nil {
		o.LatestCutoff = func(ctx context.Context) (int64, error) { return latestCutoff(ctx, s.store) }
		o.HasHadRetentionRules = func(ctx context.Context) bool { return hasHadRetentionRules(ctx, s.store) }
	}
}
