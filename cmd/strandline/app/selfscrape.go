package app

import (
	"context"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/shard/model"
)

// newSelfScrape returns the scrape of the server's own metrics.
func newSelfScrape(env *environment, front *frontend, store *storage, q *query.Engine) *server.SelfScrape {
	// Without Node, cluster nodes that listen on 0.0.0.0 would write to the same series.
	s := &server.SelfScrape{Gatherer: env.reg, Appender: front.ingest.WithDrops(front.arrivals.Observing(urgentAppender{store.db})),
		Interval: env.cfg.SelfScrapeInterval,
		Instance: front.addr, Node: env.cfg.ClusterNode, Storage: q.Queryable(), Lookback: env.cfg.QueryLookbackDelta,
		Clock: env.clock(), Logger: env.log}
	if store.cluster != nil {
		s.Down = store.cluster.Down
		s.Members = store.cluster.Members
	}
	return s
}

// selfScrapeFeature periodically stores the server's own metrics.
type selfScrapeFeature struct{ featureDefaults }

func (selfScrapeFeature) startTasks(s *services) (stop func()) {
	if s.env.cfg.SelfScrapeInterval == 0 {
		return func() {}
	}
	scrape := newSelfScrape(s.env, s.front, s.store, s.query)
	return background(func(ctx context.Context) { s.standby.WhileActive(ctx, scrape.Run) })
}

// urgentAppender writes even when the disk is nearly full, so that an alert can report the full disk.
type urgentAppender struct{ db *engine.DB }

// Append implements server.Appender.
func (u urgentAppender) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	return u.db.AppendUrgent(ctx, b)
}
