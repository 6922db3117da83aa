package app

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/degraded"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/rules"
)

// partialRules returns the access of alerts to the available shards of a cluster. It has its own query engine without a
// cache, so that no other query can reuse a partial result.
func partialRules(s *services, node *cluster.Node, appender rules.Appender) (*rules.Partial, error) {
	reader := degraded.NewReader(node.Reader(), node.UnavailableSeries)
	if label := s.env.cfg.ReplicaLabel; label != "" {
		reader = query.NewPairReader(reader, label)
	}
	o := queryOptions(s.env.cfg)
	o.CacheBytes = 0
	engine, err := s.NewQueryEngine(reader, o)
	if err != nil {
		return nil, err
	}
	run := ruleQuery(rules.EngineQuery(engine, "rules"))
	return &rules.Partial{
		Active:   func() bool { return node.UnavailableSeries() != nil },
		Appender: ingest.PartialAppender{Next: appender, Unavailable: node.UnavailableSeries},
		Query: func(ctx context.Context, expr string, t time.Time) (promql.Vector, error) {
			ctx, _, err := node.Sync(ctx, cluster.Wanted{Level: cluster.Stale, Partial: true})
			if err != nil {
				return nil, err
			}
			return run(ctx, expr, t.Add(-degraded.Delay))
		},
	}, nil
}
