package scraper

import (
	"maps"
	"os"
	"slices"
	"time"

	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/scrape"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// On Kubernetes, a change of the configuration is a restart. If it replaces a job, the old series need stale markers, or
// queries return them together with the new ones for five minutes. A Scraper therefore saves its targets, and the next one treats
// those that no longer exist as removed. It finds their series in the storage, as after a takeover, so a crash makes no difference.

const (
	// maxSavedAge limits how long after its last scrape a saved target can get stale markers.
	maxSavedAge = time.Hour
	// checkpointInterval is how often unchanged targets are saved, so that they do not reach maxSavedAge.
	checkpointInterval = 10 * time.Minute
	// A checkpoint after a change waits for the larger of these pauses since the previous one.
	minCheckpointPause       = time.Second
	checkpointPausePerTarget = 10 * time.Millisecond
)

// loadTargets reads the targets that the previous process has saved.
func (s *Scraper) loadTargets() {
	if s.o.StateFile == "" {
		return
	}
	var err error
	s.saved, err = readSavedTargets(s.o.StateFile)
	if err != nil {
		s.o.Logger.Warn("failed to read the saved scrape targets; those that no longer exist get no stale markers", "file", s.o.StateFile, "err", err)
	}
	s.checkClockAtStart()
	s.expireSavedTargets(s.o.Node.Now())
	footprints, counts := map[uint64]footprint{}, map[uint64]int{}
	for _, saved := range s.saved {
		unit := unitOf(saved.target().Target)
		footprints[unit] = s.footprintOf(&saved)
		counts[unit]++
	}
	// The stored scrapes of targets with the same labels cannot be distinguished.
	maps.DeleteFunc(footprints, func(unit uint64, _ footprint) bool { return counts[unit] > 1 })
	s.savedFootprints.Store(&footprints)
}

// savedFootprint returns the footprint that a unit had in the previous process, if this one has started recently.
func (s *Scraper) savedFootprint(unit uint64) (f footprint, ok bool) {
	if footprints := s.savedFootprints.Load(); footprints != nil {
		f, ok = (*footprints)[unit]
	}
	return f, ok
}

func (s *Scraper) footprintOf(saved *savedTarget) footprint {
	if saved.Footprint == nil {
		return s.assumedFootprint(saved.Labels)
	}
	return *saved.Footprint
}

func (saved *savedTarget) target() *scrapeloop.Target {
	return &scrapeloop.Target{Target: scrape.NewTarget(saved.Labels, &config.ScrapeConfig{}, nil, nil), Job: saved.Job}
}

// saveTargets saves the targets of a term, which may be nil, and those that markSavedTargets has not processed yet.
func (s *Scraper) saveTargets(t *term) {
	if s.o.StateFile == "" {
		return
	}
	targets := s.saved
	if t != nil {
		targets = slices.Concat(targets, t.targetsToSave())
	}
	err := writeSavedTargets(s.o.StateFile, targets)
	if err == nil {
		return
	}
	_ = os.Remove(s.o.StateFile + vfs.TempSuffix) // on a full disk, the storage needs that space
	s.saveWarnings.Do(func() {
		s.o.Logger.Warn("failed to save the scrape targets; those that are removed before the next start get no stale markers", "file", s.o.StateFile, "err", err)
	})
}

// checkpoint saves the targets if they have changed, or were last saved long ago.
func (t *term) checkpoint(now time.Time) {
	t.mu.Lock()
	unsaved, targets := t.mu.unsaved, len(t.mu.targets)
	t.mu.Unlock()
	elapsed := now.Sub(t.checkpointed).Abs() // the clock can be set back
	pause := max(minCheckpointPause, time.Duration(targets)*checkpointPausePerTarget)
	if unsaved && elapsed >= pause || targets > 0 && elapsed >= checkpointInterval {
		t.checkpointed = now
		t.scraper.saveTargets(t)
	}
}

func (s *Scraper) expireSavedTargets(now time.Time) {
	if time.Since(s.created) > inheritWindow {
		s.savedFootprints.Store(nil)
	}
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
		unit := unitOf(saved.target().Target)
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
		failed = !t.markSavedTarget(&saved, now)
		return !failed
	})
	if len(s.saved) == 0 {
		t.missingSince = nil
	}
}

// markSavedTarget returns false if it must be called again. It writes nothing if the target already has its stale markers, or if
// another node still scrapes it and therefore writes them.
func (t *term) markSavedTarget(saved *savedTarget, now time.Time) (done bool) {
	o := &t.scraper.o
	if o.Storage == nil {
		return true
	}
	f := t.scraper.footprintOf(saved)
	last, up, err := lastScrape(t.ctx, o.Storage, f.Labels, saved.LastScrape-inheritWindow.Milliseconds(), now.UnixMilli())
	if err != nil {
		return false
	}
	if last == 0 && o.StoredKey(model.AppendKey(nil, upSeries(saved.Labels))) == nil { // relabeling drops up
		last = saved.LastScrape
	}
	if last == 0 || value.IsStaleNaN(up) || !isOverdue(time.UnixMilli(last), saved.Interval, now) {
		return true
	}
	due := last + saved.Interval.Milliseconds()
	series, err := t.unmarkedSeries(&seriesSearch{footprint: &f, scrapes: []int64{last}, before: due})
	if err != nil {
		return false
	}
	markers, target := t.staleMarkers(series, due), saved.target()
	return markers == nil || t.writeEnd(target, write{batch: markers, unit: unitOf(target.Target), relabeled: true})
}
