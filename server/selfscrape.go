package server

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// Appender stores batches. It is called from one goroutine, and must not retain the batch after
// Append returns.
type Appender interface {
	Append(context.Context, *model.Batch) (model.AppendResult, error)
}

// SelfScrape periodically stores the metrics of a gatherer, as a Prometheus scrape would.
type SelfScrape struct {
	Gatherer prometheus.Gatherer
	Appender Appender
	Interval time.Duration // must be positive
	Instance string        // value of the instance label
	// Node is required. In a cluster, its name is the value of the node label, without which the nodes that listen on
	// 0.0.0.0 would write to the same series.
	Node topology.Node
	// Job is the value of the job label. The default, "strandline", is for the server's own metrics, which can
	// exceed the series limits. Only their scrape reports the nodes that are down or removed, and ends its series when this
	// server becomes the standby.
	Job string
	// Exiting reports whether Run has been canceled because the process stops. Run then scrapes a last time, so that the
	// increase of counters since the previous scrape is not lost. It is optional.
	Exiting func() bool
	// Storage, if set, is searched for the series that the previous process stored within Lookback, so that
	// those that no longer exist get stale markers.
	Storage  storage.Queryable
	Lookback time.Duration
	Clock    clock.Clock  // nil: the system clock
	Logger   *slog.Logger // nil: discard
}

// isOwn reports whether the scrape has the metrics of the server, and not those of a program that embeds it.
func (s *SelfScrape) isOwn() bool { return s.Job == "" }

// downNodes returns the instance labels of the nodes that this scrape must report as down, by name.
func (s *SelfScrape) downNodes() map[string]string {
	if !s.isOwn() {
		return nil
	}
	return s.Node.Down()
}

// Run scrapes immediately and then at each interval, until ctx is canceled.
func (s *SelfScrape) Run(ctx context.Context) {
	if s.isOwn() {
		ctx = model.WithReserve(ctx, model.Reserve{Use: model.ReserveSelfMetrics})
	}
	c, log := s.Clock, s.Logger
	if c == nil {
		c = clock.Real{}
	}
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	log = log.With("job", s.job())
	live := seriesKeys{}
	members := map[string]bool{}
	start := c.Now()
	marked := s.Storage == nil
	for {
		if err := s.scrape(ctx, c.Now(), live); err != nil && ctx.Err() == nil {
			log.Warn("failed to gather or store some metrics of this process", "err", err)
		}
		if err := s.markRemoved(ctx, c.Now(), members); err != nil && ctx.Err() == nil {
			log.Warn("failed to store a stale marker for a removed node", "err", err)
		}
		if !marked {
			err := s.markPrevious(ctx, start, live)
			if err != nil && ctx.Err() == nil {
				log.Warn("failed to store stale markers for the server's own metrics from before the restart", "err", err)
			}
			marked = err == nil || c.Now().Sub(start) > s.Lookback
		}
		ch, release := c.After(s.Interval)
		select {
		case <-ctx.Done():
			release()
			if err := s.scrapeAtExit(ctx, c.Now(), live); err != nil {
				log.Warn("failed to gather or store the last metrics of this process", "err", err)
			}
			if err := s.markReplaced(ctx, c.Now(), live); err != nil {
				log.Warn("failed to store stale markers for the server's own metrics; their alerts can resolve late", "err", err)
			}
			return
		case <-ch:
		}
	}
}

// exitTimeout limits the last scrape. It leaves time for the write after a gatherer that needs 10 seconds.
const exitTimeout = 15 * time.Second

// scrapeAtExit scrapes if the process stops. It ignores the cancellation of ctx.
func (s *SelfScrape) scrapeAtExit(ctx context.Context, now time.Time, live seriesKeys) error {
	if s.Exiting == nil || !s.Exiting() {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), exitTimeout)
	defer cancel()
	return s.scrape(ctx, now, live)
}

// Target returns the labels that are added to all series.
func (s *SelfScrape) Target() labels.Labels { return s.targetOf(s.Instance, s.Node.NodeName()) }

func (s *SelfScrape) targetOf(instance, node string) labels.Labels {
	return labels.NewBuilder(labels.EmptyLabels()).Set("job", s.job()).Set("instance", instance).Set("node", node).Labels()
}

func (s *SelfScrape) job() string { return cmp.Or(s.Job, "strandline") }

// scrape stores the current metrics, and stale markers for the series in live that have ended. It updates live.
// The failure of one collector does not affect the metrics of the others.
func (s *SelfScrape) scrape(ctx context.Context, now time.Time, live seriesKeys) error {
	families, gatherErr := s.Gatherer.Gather()
	if err := ctx.Err(); err != nil {
		return err
	}

	b := newFamilyBatch(now.UnixMilli(), s.Target())
	for _, f := range families {
		b.addFamily(f)
	}
	up := 1.0
	if gatherErr != nil && len(families) == 0 {
		up = 0
	}
	b.addFloat("up", nil, up)
	ended := live.update(b.tracked) // without the nodes that are down, which continue their own series
	addStaleMarkers(&b.Batch, ended, b.t)
	for node, instance := range s.downNodes() {
		b.target = s.targetOf(instance, node)
		b.addFloat("up", nil, 0)
	}
	res, err := s.Appender.Append(ctx, &b.Batch)
	if err != nil {
		return errors.Join(gatherErr, err)
	}
	for _, key := range ended {
		delete(live, key)
	}
	return errors.Join(gatherErr, b.err, res.Err())
}
