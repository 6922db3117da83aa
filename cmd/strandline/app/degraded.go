package app

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/cmd/strandline/internal/degraded"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// partialRules returns the access of alerts to the available shards of a cluster. It has its own query engine without a
// cache, so that no other query can reuse a partial result.
func (f *ruleFeature) partialRules(c *wiring.Core) (*rules.Partial, error) {
	node := c.Node
	reader := degraded.NewReader(c.Stored, node.UnavailableSeries)
	if label := f.env.cfg.ReplicaLabel; label != "" {
		reader = query.NewPairReader(reader, label)
	}
	o := queryOptions(f.env.cfg)
	o.CacheBytes = 0
	engine, err := c.NewQueryEngine(reader, o)
	if err != nil {
		return nil, err
	}
	run := f.Settings.Query(engine, "rules")
	return &rules.Partial{
		Active:   func() bool { return node.UnavailableSeries() != nil },
		Appender: ingest.PartialAppender{Next: c.RuleAppender(), Unavailable: node.UnavailableSeries},
		Query: func(ctx context.Context, expr string, t time.Time) (promql.Vector, error) {
			ctx, _, err := node.Sync(ctx, topology.Freshness{Level: topology.Stale, Partial: true})
			if err != nil {
				return nil, err
			}
			return run(ctx, expr, t.Add(-degraded.Delay))
		},
	}, nil
}
