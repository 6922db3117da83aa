package scrapeloop

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"

	"github.com/strandline-db/strandline/server/internal/scrapepage"
)

// MaxErrorLength limits the last error of a target, which can quote the response.
const MaxErrorLength = 4000

// loop scrapes one target.
type loop struct {
	shared            *shared
	settings          *atomic.Pointer[settings]
	logger            *slog.Logger
	target            *Target
	interval, timeout time.Duration
	stopped           chan struct{}
	fallback          textFallback
}

func newLoop(s *shared, current *atomic.Pointer[settings], logger *slog.Logger, target *Target) *loop {
	return &loop{
		shared:   s,
		settings: current,
		logger:   logger,
		target:   target,
		interval: target.Interval(),
		timeout:  target.duration(commonmodel.ScrapeTimeoutLabel),
		stopped:  make(chan struct{}),
	}
}

// Interval returns the scrape interval of the target.
func (t *Target) Interval() time.Duration { return t.duration(commonmodel.ScrapeIntervalLabel) }

func (t *Target) duration(label string) time.Duration {
	d, _ := commonmodel.ParseDuration(t.GetValue(label)) // validated with the target
	return time.Duration(d)
}

// run scrapes until the loop is stopped. The scrapes are due when the Unix time in nanoseconds equals phase, modulo the interval.
func (l *loop) run(phase uint64) {
	page := l.shared.Pages.NewPage(l.target.Target, l.settings.Load().Config)
	l.target.SetMetadataStore(page.Metadata())
	defer l.target.SetMetadataStore(nil) // the target remains until it has its stale markers

	l.shared.loops.Add(1)
	defer l.shared.loops.Add(-1)

	plan := newSchedule(time.Now(), l.interval, phase)
	timer := time.NewTimer(l.interval)
	defer timer.Stop()
	var previous time.Time
	for next := 0; ; {
		delay := plan.delay(next, l.shared.loops.Load())
		timer.Reset(time.Until(plan.due(next)) + delay)
		if !l.wait(timer) {
			return
		}
		start := time.Now()
		current := plan.numberAt(start)
		if current > next {
			l.shared.Storage.Missed(l.target, current-next)
		}
		if !previous.IsZero() {
			l.shared.metrics.observeInterval(l.interval, start.Sub(previous))
		}
		l.scrape(page, start, plan.timestamp(start, delay))
		previous = start
		next = current + 1
	}
}

// wait returns true when the timer fires, unless the loop is stopped.
func (l *loop) wait(timer *time.Timer) bool {
	select {
	case <-timer.C:
	case <-l.stopped:
	case <-l.shared.ctx.Done():
	}
	select {
	case <-l.stopped:
		return false
	default:
		return l.shared.ctx.Err() == nil
	}
}

// scrape performs and stores one scrape.
func (l *loop) scrape(page *scrapepage.Page, start, due time.Time) {
	tx := l.shared.Storage.Begin(l.target, due)
	s := l.settings.Load()
	page.Configure(s.Config)
	r := l.fetch(page, s, tx)
	defer r.Release()
	duration := time.Since(start) // before Skip, which can wait for other nodes
	if l.shared.ctx.Err() != nil || r.Err != nil && tx.Skip(r) {
		return
	}
	var lastError error
	if r.Err != nil {
		lastError = fmt.Errorf("%.*v%s", MaxErrorLength, r.Err, remedy(r.Err, s.Config))
		l.logger.Debug("Scrape failed", "target", l.target.Target, "err", lastError)
	}
	l.target.Report(tx.Time(), duration, lastError)
	l.shared.metrics.count(r)
	r.AddReport(duration, l.timeout)
	tx.Commit(r)
	if s.Config.ExtraScrapeMetricsEnabled() {
		l.shared.metrics.scrapeSeconds.Observe(time.Since(start).Seconds())
	}
}

// remedy returns a suffix for the error of a limit that has a default, which the configuration file therefore may not show.
func remedy(err error, job *config.ScrapeConfig) string {
	switch {
	case errors.Is(err, scrapepage.ErrBodySize):
		return fmt.Sprintf("; raise body_size_limit (%v) in the job or in global", job.BodySizeLimit)
	case errors.Is(err, scrapepage.ErrSampleLimit):
		return fmt.Sprintf("; raise sample_limit (%d) in the job or in global", job.SampleLimit)
	}
	return ""
}
