package wiring

import (
	"cmp"
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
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
func (c *Core) Target() labels.Labels { return c.newScrape("", nil, nil).Target() }

// newScrape returns a scrape of this process. job is "" for the server's own metrics.
func (c *Core) newScrape(job string, g prometheus.Gatherer, a server.Appender) *server.SelfScrape {
	return &server.SelfScrape{Job: job, Instance: c.Instance(), Node: c.Node, Gatherer: g, Appender: a,
		Interval: c.o.ScrapeInterval, Storage: c.Query.Queryable(), Lookback: c.o.Lookback, Clock: c.Clock, Logger: c.o.Log}
}

// newHostScrape returns the scrape of Options.Gatherer. It is separate from the self-scrape, so that a slow collector
// cannot delay the server's own metrics, and so that the program's series are subject to all limits. ctx is canceled when
// the server stops. omitProcess omits the metrics of the process that the self-scrape has too.
func (c *Core) newHostScrape(ctx context.Context, omitProcess bool) *server.SelfScrape {
	var g prometheus.Gatherer = &timedGatherer{next: c.o.Gatherer}
	if omitProcess {
		g = withoutProcessMetrics(g, c.o.Registry)
	}

	scrape := c.newScrape(hostJob, g, c.Appender())
	// The scrape also ends when a primary becomes the standby, which must not write.
	scrape.Exiting = func() bool { return ctx.Err() != nil }
	return scrape
}

// SelfScrape periodically stores the metrics of the server, and those of the program that embeds it. It should be early in the
// list, so that it records the shutdown of the other features.
type SelfScrape struct {
	FeatureDefaults
	// WrapOwn, if set, enables the scrape of Options.Registry with job="strandline", and wraps its Appender.
	WrapOwn func(server.Appender) server.Appender
}

// StartTasks implements Feature.
func (f SelfScrape) StartTasks(c *Core) (stop func()) {
	if c.o.ScrapeInterval == 0 {
		return func() {}
	}

	var tasks []func(context.Context)
	storesOwn := f.WrapOwn != nil
	if storesOwn {
		appender := f.WrapOwn(c.Ingest.WithDrops(c.Arrivals.Observing(urgentAppender{c.DB})))
		scrape := c.newScrape("", c.o.Registry, appender)
		tasks = append(tasks, func(ctx context.Context) { topology.WhileActive(ctx, c.Node, scrape.Run) })
	}
	if c.o.Gatherer != nil {
		tasks = append(tasks, func(ctx context.Context) { topology.WhileActive(ctx, c.Node, c.newHostScrape(ctx, storesOwn).Run) })
	}
	return Background(tasks...)
}

// urgentAppender writes even when the disk is nearly full, so that an alert can report the full disk.
type urgentAppender struct{ db *engine.DB }

// Append implements server.Appender.
func (u urgentAppender) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	return u.db.AppendUrgent(ctx, b)
}
