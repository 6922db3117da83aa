package scraper

import (
	"os"
	"slices"
	"time"

	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/scrape"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/wal/vfs"
)

// On Kubernetes, a change of the configuration is a restart. If it replaces a job, the old series need stale markers, or
// queries return them together with the new ones for five minutes. A Scraper therefore saves its targets when it is closed,
// and the next one treats those that no longer exist as removed.

// maxSavedAge limits how long after its last scrape a saved target can get stale markers.
const maxSavedAge = time.Hour

// loadTargets reads the targets that the previous process has saved.
func (s *Scraper) loadTargets() {
	if s.o.StateFile == "" {
		return
	}
	var err error
	if s.saved, err = readSavedTargets(s.o.StateFile); err != nil {
		s.o.Logger.Warn("failed to read the saved scrape targets; those that no longer exist get no stale markers", "file", s.o.StateFile, "err", err)
	}
	s.expireSavedTargets(s.o.Now())
}

// saveTargets saves the targets of the last term, which may be nil, and those that markSavedTargets has not processed yet.
func (s *Scraper) saveTargets(last *term) {
	if s.o.StateFile == "" {
		return
	}
	if err := writeSavedTargets(s.o.StateFile, s.saved, last); err != nil {
		_ = os.Remove(s.o.StateFile + vfs.TempSuffix) // on a full disk, the storage needs that space
		s.o.Logger.Warn("failed to save the scrape targets; those that are removed before the next start get no stale markers", "file", s.o.StateFile, "err", err)
	}
}

func (s *Scraper) expireSavedTargets(now time.Time) {
	s.saved = slices.DeleteFunc(s.saved, func(saved savedTarget) bool {
		return now.Sub(time.UnixMilli(saved.LastScrape)) > maxSavedAge
	})
}

// markSavedTargets writes the stale markers of the saved targets that synchronized discovery has lacked for two intervals.
// The downtime does not count, because a new target can continue their series only once it has been scraped.
func (t *term) markSavedTargets(now time.Time) {
	s := t.scraper
	s.expireSavedTargets(now)
	if len(s.saved) == 0 || !s.Synchronized() {
		return
	}
	index := s.endpoints.Load() // after Synchronized, so that it has the complete targets
	if index.withheld {
		return
	}
	failed := false
	s.saved = slices.DeleteFunc(s.saved, func(saved savedTarget) bool {
		if j := index.jobs[saved.Job]; j != nil && !j.synchronized { // Synchronized ignores a confined job that fails
			return false
		}
		overdue := isOverdue(time.UnixMilli(saved.LastScrape), saved.Interval, now)
		target := &scrapeloop.Target{Target: scrape.NewTarget(saved.Labels, &config.ScrapeConfig{}, nil, nil), Job: saved.Job}
		unit := unitOf(target.Target)
		if index.units[unit] {
			delete(t.missingSince, unit)
			return overdue
		}
		if t.missingSince[unit].IsZero() {
			t.missingSince[unit] = now
		}
		if failed || !overdue || !isOverdue(t.missingSince[unit], saved.Interval, now) {
			return false
		}
		failed = !t.markSavedTarget(target, &saved)
		return !failed
	})
	if len(s.saved) == 0 {
		t.missingSince = nil
	}
}

// markSavedTarget returns false if it must be called again. It keeps the series in memory only during the call.
func (t *term) markSavedTarget(target *scrapeloop.Target, saved *savedTarget) (done bool) {
	series, err := decodeSeries(saved.Series)
	if err != nil {
		t.scraper.o.Logger.Warn("failed to read a saved scrape target, so it gets no stale markers", "job", saved.Job, "err", err)
		return true
	}
	state := &targetState{unit: unitOf(target.Target), interval: saved.Interval, lastScrape: time.UnixMilli(saved.LastScrape), saved: true}
	t.mu.Lock()
	t.mu.table.Adopt(&state.list, series)
	t.mu.targets[target] = state
	t.mu.Unlock()
	if t.markStale(target, state) {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forgetLocked(target, state)
	return false
}
