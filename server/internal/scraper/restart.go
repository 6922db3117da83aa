package scraper

import (
	"os"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/scrape"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// On Kubernetes, a change of the configuration is a restart. If it replaces a job, the old series need stale markers, or
// queries return them together with the new ones for five minutes. A Scraper therefore saves its targets, and the next one treats
// those that no longer exist as removed. While it runs, it saves checkpoints without series, which are small. After a crash,
// the series are found in the storage, as after a takeover. Close also saves the series, because that search misses those
// with their own timestamps.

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
	if s.saved, err = readSavedTargets(s.o.StateFile); err != nil {
		s.o.Logger.Warn("failed to read the saved scrape targets; those that no longer exist get no stale markers", "file", s.o.StateFile, "err", err)
	}
	s.expireSavedTargets(s.o.Now())
}

// saveTargets saves the targets of a term, which may be nil, and those that markSavedTargets has not processed yet.
func (s *Scraper) saveTargets(t *term, checkpoint bool) {
	if s.o.StateFile == "" {
		return
	}
	targets := s.saved
	if t != nil {
		targets = slices.Concat(targets, t.targetsToSave(checkpoint))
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
		t.scraper.saveTargets(t, true)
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
		failed = !t.markSavedTarget(target, &saved, now)
		return !failed
	})
	if len(s.saved) == 0 {
		t.missingSince = nil
	}
}

// markSavedTarget returns false if it must be called again. It keeps the series in memory only during the call.
func (t *term) markSavedTarget(target *scrapeloop.Target, saved *savedTarget, now time.Time) (done bool) {
	last := saved.LastScrape
	series, err := decodeSeries(saved.Series)
	if err != nil {
		t.scraper.o.Logger.Warn("failed to read a saved scrape target, so it gets no stale markers", "job", saved.Job, "err", err)
		return true
	}
	if saved.Checkpoint {
		series, last, err = t.seriesAfterCrash(saved, now)
		if err != nil {
			return false
		}
	}
	if len(series) == 0 {
		return true
	}
	state := &targetState{unit: unitOf(target.Target), interval: saved.Interval, lastScrape: time.UnixMilli(last), saved: true}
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

// seriesAfterCrash returns the series and the time of the last stored scrape of a target from a checkpoint. It returns no series
// if the target already has its stale markers, or if another node still scrapes it and therefore writes them.
func (t *term) seriesAfterCrash(saved *savedTarget, now time.Time) (series [][]byte, last int64, _ error) {
	o := &t.scraper.o
	upKey := o.StoredKey(model.AppendKey(nil, upSeries(saved.Labels)))
	if o.Storage == nil || upKey == nil {
		return nil, 0, nil
	}
	stored := labels.NewBuilder(model.KeyLabels(upKey)).Del(commonmodel.MetricNameLabel).Labels()
	last, up, err := lastScrape(t.ctx, o.Storage, stored, saved.LastScrape-inheritWindow.Milliseconds(), now.UnixMilli())
	if err != nil || last == 0 || value.IsStaleNaN(up) {
		return nil, 0, err
	}
	if !isOverdue(time.UnixMilli(last), saved.Interval, now) {
		return nil, 0, nil
	}
	series, err = t.seriesOfScrape(stored, saved.Overridden, last, now.UnixMilli())
	return series, last, err
}
