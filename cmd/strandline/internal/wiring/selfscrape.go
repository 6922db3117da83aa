package wiring

import (
	"cmp"
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// hostJob is the job label of the metrics from Options.Gatherer.
	hostJob = "app"
	// embeddedInstance is the instance label of a server that has no address. It is not the host name, which can change
	// with each restart of a container.
	embeddedInstance = "embedded"
)

// Instance returns the instance label of this server.
func (c *Core) Instance() string { return cmp.Or(c.Addr, embeddedInstance) }

// Target returns the labels that are added to the server's own metrics.
func (c *Core) Target() labels.Labels { return c.newSelfScrape().Target() }

// newScrape returns a scrape of this process. job is "" for the server's own metrics.
func (c *Core) newScrape(job string, g prometheus.Gatherer, a server.Appender) *server.SelfScrape {
	return extend(c.ext.Scrape, &server.SelfScrape{Job: job, Instance: c.Instance(), Gatherer: g, Appender: a,
		Interval: c.o.ScrapeInterval, Storage: c.Query.Queryable(), Lookback: c.o.Lookback, Clock: c.o.Clock, Logger: c.o.Log})
}

// newSelfScrape returns the scrape of the server's own metrics.
func (c *Core) newSelfScrape() *server.SelfScrape {
	return c.newScrape("", c.o.Registry, c.Ingest.WithDrops(c.Arrivals.Observing(urgentAppender{c.DB})))
}

// newHostScrape returns the scrape of Options.Gatherer. It is separate from the self-scrape, so that a slow collector
// cannot delay the server's own metrics, and so that the program's series are subject to all limits. ctx is canceled when
// the server stops.
func (c *Core) newHostScrape(ctx context.Context) *server.SelfScrape {
	var g prometheus.Gatherer = &timedGatherer{next: c.o.Gatherer}
	if c.o.StoreOwnMetrics {
		g = withoutProcessMetrics(g, c.o.Registry)
	}

	scrape := c.newScrape(hostJob, g, c.Appender())
	// The scrape also ends when a primary becomes the standby, which must not write.
	scrape.Exiting = func() bool { return ctx.Err() != nil }
	return scrape
}

// selfScrapeFeature periodically stores the metrics of the server, and those of the program that embeds it.
type selfScrapeFeature struct{ FeatureDefaults }

func (selfScrapeFeature) StartTasks(c *Core) (stop func()) {
	if c.o.ScrapeInterval == 0 {
		return func() {}
	}

	var tasks []func(context.Context)
	if c.o.StoreOwnMetrics {
		tasks = append(tasks, func(ctx context.Context) { c.ext.WhileActive(ctx, c.newSelfScrape().Run) })
	}
	if c.o.Gatherer != nil {
		tasks = append(tasks, func(ctx context.Context) { c.ext.WhileActive(ctx, c.newHostScrape(ctx).Run) })
	}
	return Background(tasks...)
}

// urgentAppender writes even when the disk is nearly full, so that an alert can report the full disk.
type urgentAppender struct{ db *engine.DB }

// Append implements server.Appender.
func (u urgentAppender) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	return u.db.AppendUrgent(ctx, b)
}
