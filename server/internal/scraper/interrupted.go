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

// interruptedTarget is a target of the previous process that has not been scraped since this one started.
type interruptedTarget struct {
	identity   labels.Labels // the target's job and instance, as they are stored
	lastScrape time.Time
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

// update returns the identities of the targets that count as skipped. started is when the wait for discovery has ended, or
// zero. The targets that are skipped by then remain so until their first scrape, but for at most two intervals.
func (in *interruptions) update(ctx context.Context, started time.Time) (skipped []labels.Labels) {
	if !started.IsZero() {
		maps.DeleteFunc(in.targets, func(_ uint64, target *interruptedTarget) bool {
			return !target.skipped || isOverdue(started, target.interval, time.Now())
		})
	}
	if len(in.targets) == 0 {
		return nil
	}
	now := in.scraper.o.Now()
	err := in.readScrapes(ctx, now) // While the storage is unavailable, the rules wait for it anyway.
	for _, target := range in.targets {
		if err == nil {
			target.skipped = now.Sub(target.lastScrape) > target.interval*11/10
		}
		if target.skipped {
			skipped = append(skipped, target.identity)
		}
	}
	return skipped
}

// readScrapes updates the time of each target's last scrape. It forgets the targets that have resumed or ended, and
// those whose series up is not stored.
func (in *interruptions) readScrapes(ctx context.Context, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, inheritTimeout)
	defer cancel()
	up := matchersOf(labels.FromStrings(commonmodel.MetricNameLabel, "up"))
	err := lastSamples(ctx, in.scraper.o.Storage, up, in.from.UnixMilli(), now.UnixMilli(), func(ls labels.Labels, t int64, v float64) {
		key := ls.Hash()
		if value.IsStaleNaN(v) || t >= in.start.UnixMilli() {
			delete(in.targets, key)
		} else if target := in.targets[key]; target != nil {
			target.lastScrape = time.UnixMilli(t)
		}
	})
	if err != nil {
		return err
	}
	maps.DeleteFunc(in.targets, func(_ uint64, target *interruptedTarget) bool { return target.lastScrape.IsZero() })
	in.from = in.start
	return nil
}
