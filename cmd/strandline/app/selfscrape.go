package app

import (
	"cmp"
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
		Instance: cmp.Or(front.addr, embeddedInstance), Node: env.cfg.ClusterNode, Storage: q.Queryable(), Lookback: env.cfg.QueryLookbackDelta,
		Clock: env.clock(), Logger: env.log}
	if store.cluster != nil {
		s.Down = store.cluster.Down
		s.Members = store.cluster.Members
	}
	return s
}

// hostJob is the job label of the metrics from Config.Gatherer.
const hostJob = "app"

// newHostScrape returns the scrape of Config.Gatherer. It is separate from the self-scrape, so that a slow collector
// cannot delay the server's own metrics, and so that the program's series are subject to all limits.
func newHostScrape(ctx context.Context, s *services) *server.SelfScrape {
	env := s.env
	return &server.SelfScrape{
		Gatherer: withoutProcessMetrics(&timedGatherer{ctx: ctx, next: env.host.Gatherer}, env.reg),
		Appender: s.front.ingest.WithDrops(s.front.arrivals.Observing(s.store.db)),
		Interval: env.cfg.SelfScrapeInterval,
		Job:      hostJob,
		Instance: cmp.Or(s.front.addr, embeddedInstance),
		Node:     env.cfg.ClusterNode,
		Storage:  s.query.Queryable(),
		Lookback: env.cfg.QueryLookbackDelta,
		Clock:    env.clock(),
		Logger:   env.log,
	}
}

// selfScrapeFeature periodically stores the metrics of the server, and those of the program that embeds it.
type selfScrapeFeature struct{ featureDefaults }

func (selfScrapeFeature) startTasks(s *services) (stop func()) {
	if s.env.cfg.SelfScrapeInterval == 0 {
		if s.env.host.Gatherer != nil && !s.env.cfg.Isolated {
			s.env.logWarning("the metrics of Config.Gatherer are not stored, because self-scrape-interval is 0")
		}
		return func() {}
	}
	scrape := newSelfScrape(s.env, s.front, s.store, s.query)
	scrape.Replaced = func() bool { return s.standby.CheckWrite() != nil }
	tasks := []func(context.Context){func(ctx context.Context) { s.standby.WhileActive(ctx, scrape.Run) }}
	if s.env.host.Gatherer != nil {
		tasks = append(tasks, func(ctx context.Context) { s.standby.WhileActive(ctx, newHostScrape(ctx, s).Run) })
	}
	return background(tasks...)
}

// urgentAppender writes even when the disk is nearly full, so that an alert can report the full disk.
type urgentAppender struct{ db *engine.DB }

// Append implements server.Appender.
func (u urgentAppender) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	return u.db.AppendUrgent(ctx, b)
}
