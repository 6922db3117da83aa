package scraper

import (
	"context"
	"maps"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/wal/clock"
)

// After a restart of all nodes, the targets are not scraped until discovery has found them again. Those of the previous
// process count as skipped in the meantime, so that rules do not mistake the gap for a fact about them. The storage shows
// whether any node has scraped a target, which is the case after the restart of a single node.

// briefWait is how long the wait for discovery can last before any target counts as skipped. It keeps an ordinary restart
// from delaying alerts.
const briefWait = 15 * time.Second

// interruptedTarget is a target of the previous process whose scrapes may not have resumed.
type interruptedTarget struct {
	identity   labels.Labels // the target's job and instance, as they are stored
	lastScrape time.Time
	resumed    time.Time // the first known scrape since the start of this process; can be zero
	interval   time.Duration
	skipped    bool // a scrape became overdue during the wait for discovery
}

// interruptions tracks the interrupted targets. It is not safe for concurrent use.
type interruptions struct {
	scraper *Scraper
	start   time.Time                     // of this process
	from    time.Time                     // the start of the next query
	targets map[uint64]*interruptedTarget // by the hash of their series up
}

// newInterruptions must be called before any term starts, because it reads the saved targets.
func newInterruptions(s *Scraper) *interruptions {
	now := s.o.Now()
	in := &interruptions{scraper: s, start: now, from: now, targets: map[uint64]*interruptedTarget{}}
	if s.o.Storage == nil {
		return in
	}
	for _, saved := range s.saved {
		stored := s.footprintOf(&saved).Labels
		target := &interruptedTarget{identity: identityOf(stored), interval: saved.Interval}
		in.targets[upSeries(stored).Hash()] = target
		if lastScrape := time.UnixMilli(saved.LastScrape); lastScrape.Before(in.from) {
			in.from = lastScrape
		}
	}
	in.from = in.from.Add(-inheritWindow) // The last scrape may not have been stored.
	return in
}

// watch updates the skipped targets until no interrupted target remains, or ctx is canceled.
func (in *interruptions) watch(ctx context.Context) {
	for len(in.targets) > 0 && clock.Sleep(ctx, clock.Real{}, skippedPollInterval) {
		_, started := in.scraper.syncState()
		in.scraper.skips.interrupted.Store(new(in.update(ctx, started)))
	}
}

// update returns the identities of the targets that count as skipped. started is when the wait for discovery has ended, or zero.
func (in *interruptions) update(ctx context.Context, started time.Time) (skipped []labels.Labels) {
	now := in.scraper.o.Now()
	if started.IsZero() {
		in.markOverdue(ctx, now)
	} else {
		in.awaitRecovery(ctx, now, started)
	}
	for _, target := range in.targets {
		if target.skipped {
			skipped = append(skipped, target.identity)
		}
	}
	return skipped
}

// markOverdue updates the targets during the wait. It forgets those that some node has scraped.
func (in *interruptions) markOverdue(ctx context.Context, now time.Time) {
	if now.Sub(in.start) < briefWait {
		return
	}
	if err := in.readScrapes(ctx, now); err != nil { // While the storage is unavailable, the rules wait for it anyway.
		return
	}
	for key, target := range in.targets {
		target.skipped = now.Sub(target.lastScrape) > target.interval*11/10
		if !target.resumed.IsZero() {
			delete(in.targets, key)
		}
	}
}

// awaitRecovery updates the targets after the wait. As after any skipped scrape, a target remains until it has had time
// for two scrapes. It is forgotten if discovery has not found it.
func (in *interruptions) awaitRecovery(ctx context.Context, now, started time.Time) {
	maps.DeleteFunc(in.targets, func(_ uint64, target *interruptedTarget) bool {
		if target.resumed.IsZero() {
			return !target.skipped || isOverdue(started, target.interval, time.Now())
		}
		return now.Sub(target.resumed) > target.interval
	})
	if len(in.targets) > 0 {
		_ = in.readScrapes(ctx, now) // The targets also expire without it.
	}
}

// readScrapes updates the scrape times of the targets. It forgets those that have ended, and those whose series up is not stored.
func (in *interruptions) readScrapes(ctx context.Context, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, inheritTimeout)
	defer cancel()
	up := matchersOf(labels.FromStrings(commonmodel.MetricNameLabel, "up"))
	err := lastSamples(ctx, in.scraper.o.Storage, up, in.from.UnixMilli(), now.UnixMilli(), in.addScrape)
	if err != nil {
		return err
	}
	maps.DeleteFunc(in.targets, func(_ uint64, target *interruptedTarget) bool { return target.lastScrape.IsZero() })
	in.from = in.start
	return nil
}

// addScrape records the last sample of a series up.
func (in *interruptions) addScrape(series labels.Labels, t int64, v float64) {
	key := series.Hash()
	target := in.targets[key]
	if target == nil || value.IsStaleNaN(v) {
		delete(in.targets, key)
		return
	}
	target.lastScrape = time.UnixMilli(t)
	if target.resumed.IsZero() && target.lastScrape.After(in.start) {
		target.resumed = target.lastScrape
	}
}
