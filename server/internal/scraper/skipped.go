package scraper

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/wal/clock"
)

// A scrape that this node could not perform or store is skipped. It is no evidence about the target, so it writes neither up
// nor stale markers.

const (
	// recoveryScrapes is the number of stored scrapes after which a target no longer counts as skipped. A rate requires two.
	recoveryScrapes = 2
	// skippedPollInterval is how often a node requests the skipped targets of the others.
	skippedPollInterval = 5 * time.Second
)

// skipReason is the value of the label reason.
type skipReason string

const (
	skipMemory      skipReason = "memory"
	skipOpenFiles   skipReason = "open_files"
	skipUnreachable skipReason = "unreachable" // see reachability.go
	skipPaused      skipReason = "paused"
	skipClock       skipReason = "clock"
	skipUnconfirmed skipReason = "unconfirmed"
	skipWriteFailed skipReason = "write_failed"
	skipOverrun     skipReason = "overrun"     // see Scraper.Missed
	skipSlowTarget  skipReason = "slow_target" // only counted, because the target is the cause
	skipMoved       skipReason = "moved"       // only counted, because another node scrapes the target
)

// errOverrun is the error of a target with the reason skipOverrun.
var errOverrun = errors.New("a scrape was missed because the previous one was not stored in time or the process was paused; " +
	"check the disk latency and CPU usage, or raise scrape_interval")

// fetchSkipReason returns "" if the target is the cause of an error that has prevented a complete response.
func fetchSkipReason(err error) skipReason {
	switch {
	case errors.Is(err, errNoMemory):
		return skipMemory
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return skipOpenFiles
	case errors.Is(err, scrapeloop.ErrPaused):
		return skipPaused
	}
	return ""
}

// storeSkipReason classifies an error that has prevented the write of a scrape.
func storeSkipReason(err error) skipReason {
	switch {
	case errors.Is(err, errMoved):
		return skipMoved
	case errors.Is(err, errSetBack):
		return skipClock
	case errors.Is(err, errUnconfirmed):
		return skipUnconfirmed
	}
	return skipWriteFailed
}

// skip describes the last skipped scrape of a target.
type skip struct {
	reason     skipReason
	err        error
	incomplete bool          // there was no complete response, so the health of the target is unknown
	identity   labels.Labels // the target's job and instance, as they are stored
	stored     int           // number of scrapes since
}

// skipLedger has the targets with recently skipped scrapes. It is safe for concurrent use.
type skipLedger struct {
	total   *prometheus.CounterVec
	ofPeers atomic.Pointer[[]labels.Labels]

	mu struct {
		sync.Mutex
		targets map[*scrapeloop.Target]skip
	}
}

func newSkipLedger(reg prometheus.Registerer) *skipLedger {
	l := &skipLedger{total: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "strandline_scrape_skipped_total",
		Help: "Total number of scrapes that this node could not perform or store. They write neither up nor stale markers."}, []string{"reason"})}
	l.mu.targets = map[*scrapeloop.Target]skip{}
	l.ofPeers.Store(new([]labels.Labels))
	reg.MustRegister(l.total)
	l.total.WithLabelValues(string(skipMoved))
	l.total.WithLabelValues(string(skipSlowTarget))
	for _, reason := range []skipReason{skipMemory, skipOpenFiles, skipUnreachable, skipPaused, skipClock, skipUnconfirmed, skipWriteFailed, skipOverrun} {
		l.total.WithLabelValues(string(reason))
		options := prometheus.GaugeOpts{Name: "strandline_scrape_skipped_targets", ConstLabels: prometheus.Labels{"reason": string(reason)},
			Help: "Number of targets whose last scrape this node could not perform or store."}
		reg.MustRegister(prometheus.NewGaugeFunc(options, func() float64 { return l.count(reason) }))
	}
	return l
}

// recordSkip records that a scrape of a target was skipped.
func (s *Scraper) recordSkip(target *scrapeloop.Target, k skip) {
	l := s.skips
	l.total.WithLabelValues(string(k.reason)).Inc()
	if k.reason == skipMoved {
		return
	}
	stored := s.newFootprint(target.Labels(labels.NewBuilder(labels.EmptyLabels()))).Labels
	k.identity = identityOf(stored)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.targets[target] = k
}

// identityOf returns the job and instance labels of a target.
func identityOf(target labels.Labels) labels.Labels {
	return target.MatchLabels(true, commonmodel.InstanceLabel, commonmodel.JobLabel)
}

// Missed implements scrapeloop.Storage.
func (s *Scraper) Missed(target *scrapeloop.Target, scrapes int) {
	// A target that responds or times out at the end of each interval slowly falls behind, even with fast storage.
	if scrapes == 1 && target.LastScrapeDuration() >= target.Interval()/10*9 {
		s.skips.total.WithLabelValues(string(skipSlowTarget)).Inc()
		return
	}
	s.skips.recordOverrun(target, scrapes)
	s.overrunWarnings.Do(func() {
		s.o.Logger.Warn("missed scrapes (logged at most once per minute)", "target", target, "scrapes", scrapes, "err", errOverrun)
	})
}

// recordOverrun counts missed scrapes. The target keeps any other recent reason, which is the likely cause.
func (l *skipLedger) recordOverrun(target *scrapeloop.Target, scrapes int) {
	l.total.WithLabelValues(string(skipOverrun)).Add(float64(scrapes))
	l.mu.Lock()
	defer l.mu.Unlock()
	if k, ok := l.mu.targets[target]; !ok || k.reason == skipOverrun {
		l.mu.targets[target] = skip{reason: skipOverrun, err: errOverrun}
	}
}

// recordStored records that a scrape of a target was stored.
func (l *skipLedger) recordStored(target *scrapeloop.Target) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k, ok := l.mu.targets[target]
	k.stored++
	if ok && k.stored < recoveryScrapes {
		l.mu.targets[target] = k
	} else {
		delete(l.mu.targets, target)
	}
}

// last returns the zero value unless the last scrape of a target was skipped.
func (l *skipLedger) last(target *scrapeloop.Target) skip {
	l.mu.Lock()
	defer l.mu.Unlock()
	if k := l.mu.targets[target]; k.stored == 0 {
		return k
	}
	return skip{}
}

func (l *skipLedger) count(reason skipReason) (targets float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range l.mu.targets {
		if k.reason == reason && k.stored == 0 {
			targets++
		}
	}
	return targets
}

// retain removes all targets except the given ones, which are grouped by job.
func (l *skipLedger) retain(active map[string][]*scrapeloop.Target) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := map[*scrapeloop.Target]skip{}
	for _, targets := range active {
		for _, target := range targets {
			if k, ok := l.mu.targets[target]; ok {
				kept[target] = k
			}
		}
	}
	l.mu.targets = kept
}

// identities returns the job and instance labels of the targets of this node.
func (l *skipLedger) identities() (list []labels.Labels) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range l.mu.targets {
		if k.reason != skipOverrun { // The other scrapes of that target are stored, so its alerts must not wait.
			list = append(list, k.identity)
		}
	}
	return list
}

// SkippedTargets implements collect.Collector.SkippedTargets.
func (s *Scraper) SkippedTargets() []labels.Labels {
	return append(s.skips.identities(), *s.skips.ofPeers.Load()...)
}

// watchSkippedOfPeers polls the other nodes until ctx is canceled. The targets of a node that does not respond move to others.
func (s *Scraper) watchSkippedOfPeers(ctx context.Context) {
	for clock.Sleep(ctx, clock.Real{}, skippedPollInterval) {
		s.pollSkippedOfPeers(ctx)
	}
}

func (s *Scraper) pollSkippedOfPeers(ctx context.Context) {
	lists, _, _ := callLocalSkipped.OnPeers(ctx, s.o.lease(), httpjson.NoQuery{})
	s.skips.ofPeers.Store(new(slices.Concat(lists...)))
}
