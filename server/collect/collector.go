package collect

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	commonconfig "github.com/prometheus/common/config"
	prometheusconfig "github.com/prometheus/prometheus/config"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/internal/alertmanagersd"
	"github.com/strandline-db/strandline/server/internal/kafka"
	"github.com/strandline-db/strandline/server/internal/nolinger"
	"github.com/strandline-db/strandline/server/internal/providers"
	"github.com/strandline-db/strandline/server/internal/scraper"
)

// Collector runs the scraper, the Kubernetes integration, the Kafka consumer and the discovery of Alertmanagers.
// Reload and Close must not be called concurrently. All other methods are safe for concurrent use.
type Collector struct {
	log           *slog.Logger
	dial          commonconfig.DialContextFunc // optional
	staticClient  *http.Client                 // for the alertmanagers setting; nil without dial
	scraper       *scraper.Scraper
	alertmanagers *alertmanagersd.Discovery
	workload      *workload
	kafka         *kafka.Consumer // nil without brokers

	cancel context.CancelFunc // stops tasks
	tasks  sync.WaitGroup
	closed bool
}

// Start starts a Collector, which scrapes nothing until the first reload. It does not wait for any connection. The
// caller must call Close unless Start fails.
func Start(o Options) (_ *Collector, err error) {
	o.ensureDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	c := &Collector{log: o.Logger, dial: o.Dial}
	if o.Dial != nil {
		timeout := time.Duration(prometheusconfig.DefaultAlertmanagerConfig.Timeout)
		c.staticClient = &http.Client{Timeout: timeout, Transport: &http.Transport{DialContext: nolinger.Dialer(o.Dial), IdleConnTimeout: time.Minute}}
	}
	c.scraper = c.newScraper(&o)
	c.alertmanagers = alertmanagersd.New(c.scraper.Providers(), o.Logger, o.SetAlertmanagers)
	if c.workload, err = newWorkload(&o, c.scraper); err != nil {
		return nil, err
	}
	// The consumer is created last, because it is the only part that holds resources before it runs.
	if c.kafka, err = newConsumer(&o); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(context.Background())
	c.cancel = cancel
	c.tasks.Go(func() { c.workload.watch(ctx) })
	if c.kafka != nil {
		c.tasks.Go(func() { c.kafka.Run(ctx) })
	}
	return c, nil
}

// newScraper returns a scraper that also reports the state of the other parts of c, once they exist.
func (c *Collector) newScraper(o *Options) *scraper.Scraper {
	options := scraper.Options{
		Appender:          o.Ingest,
		StoredKey:         o.Ingest.KeyAfterRelabeling,
		ConfigWarnings:    o.ConfigWarnings,
		Dial:              o.Dial,
		Node:              o.Node,
		UserAgent:         o.UserAgent,
		StateFile:         filepath.Join(o.Settings.Data, "scrape-targets.json"),
		MemoryBytes:       o.ScrapeMemoryBytes,
		Budget:            o.Budget,
		Logger:            o.Logger,
		Registerer:        o.Registerer,
		DiscoveryFailures: func() []string { return c.workload.failureTexts() },
		OtherPending:      func() []providers.Pending { return c.alertmanagers.Pending() },
		OtherFailing:      func() bool { return c.alertmanagers.Failing() },
	}
	if o.Appender != nil {
		options.Storage = o.Storage
		options.DirectAppender = o.Appender
	}
	return scraper.New(options)
}

// Reload replaces the Alertmanagers, the rules and the scrape jobs, in this order, so that the first alerts of a rule
// have a destination. It waits for the scrapes in flight of the jobs that have changed. Load has rejected invalid
// configurations, so the remaining failures are only logged. The caller must have applied write-relabel-configs to
// Options.Ingest. Reload has no effect after Close.
func (c *Collector) Reload(next *Config, r Rules) {
	if c.closed {
		return
	}
	settings := next.Settings
	relabeling, _ := json.Marshal(settings.WriteRelabelConfigs) // strings and numbers cannot fail
	c.scraper.SetRelabeling(xxhash.Sum64(relabeling))
	static := alertmanager.StaticGroup(settings.Alertmanagers, settings.AlertmanagerUser, settings.AlertmanagerPasswordFile)
	file := next.file
	if c.dial != nil {
		var err error
		if file, err = file.WithDialer(c.dial); err != nil {
			c.log.Error("failed to create the HTTP clients; the previous targets, rules and Alertmanagers stay in effect", "err", err)
			return
		}
		static.Client = c.staticClient
	}
	if err := c.alertmanagers.Apply(file.Alerting, static); err != nil {
		c.log.Error("failed to start the discovery of Alertmanagers", "err", err)
	}
	c.workload.reload(file, r)
}

// Close commits the Kafka offsets of the stored records, cancels the scrapes in flight and stops discovery. It writes
// no stale markers, because the targets still exist. The last rules and Alertmanagers stay in effect, and the methods
// that report the state keep working. Close is idempotent.
func (c *Collector) Close() {
	c.closed = true
	c.cancel()
	c.tasks.Wait() // first, because the watch of Kubernetes objects configures the scraper
	c.scraper.Close()
	c.alertmanagers.Close()
}
