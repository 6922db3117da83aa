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

// extendBackfills is wiring.Extensions.Backfills.
func (s *services) extendBackfills(o *rules.BackfillOptions) {
	if s.store.cluster != nil {
		o.LatestCutoff = func(ctx context.Context) (int64, error) { return latestCutoff(ctx, s.store) }
	}
}
