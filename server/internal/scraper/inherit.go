package scraper

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/server/internal/scrapepage"
	"github.com/strandline-db/strandline/shard/model"
)

// A target's list has only the series that this term has scraped, and has them before write-relabel-configs. After a restart,
// a takeover or a change of those rules, the series of the previous scrape are therefore found in the storage.

// inheritedMarkers returns the stale markers for the stored series that a scrape ends and the target's list cannot mark, or nil.
// current is the footprint of the scrape, and relabeling the version of write-relabel-configs.
func (t *term) inheritedMarkers(target *scrapeloop.Target, state *targetState, r *scrapepage.Result, current footprint, relabeling uint64) *model.Batch {
	o := &t.scraper.o
	if o.Storage == nil || o.Node.UnavailableSeries() != nil { // The query would time out, and delay the scrapes of other targets.
		return nil
	}
	first := state.stored[0] == 0
	inherits := first && (state.inherits || state.skipped || r.Err != nil)
	relabeled := !first && state.relabeling != relabeling
	if !inherits && !relabeled {
		return nil
	}
	t.scraper.searches <- struct{}{}
	defer func() { <-t.scraper.searches }()
	var found [][]byte
	var err error
	if inherits {
		found, err = t.seriesOfPredecessor(target, state.unit, r, current)
	} else {
		// The rules can have changed before the last scrape was written, so the one before it counts too.
		scrapes := slices.DeleteFunc(slices.Clone(state.stored[:]), func(time int64) bool { return time == 0 })
		found, err = t.unmarkedSeries(&seriesSearch{footprint: &state.footprint, scrapes: scrapes, before: r.Time, renamedUp: upSeries(current.Labels)})
	}
	if err != nil && t.ctx.Err() == nil {
		t.scraper.inheritWarnings.Do(func() {
			o.Logger.Warn("failed to find the earlier series of a target; those that have ended get no stale markers (logged at most once per minute)", "target", target, "err", err)
		})
	}
	return t.staleMarkers(withoutContinued(found, r, o.StoredKey), r.Time)
}

// seriesOfPredecessor returns the keys of the series that another node or process has stored in its last scrape of a target.
func (t *term) seriesOfPredecessor(target *scrapeloop.Target, unit uint64, r *scrapepage.Result, f footprint) ([][]byte, error) {
	s := t.scraper
	if index := s.units.Load(); index != nil && index.targets[unit] > 1 {
		return nil, nil // The last stored scrape may be that of another target with the same labels.
	}
	if saved, ok := s.savedFootprint(unit); ok {
		f = saved
	} else if r.Err != nil {
		f = s.assumedFootprint(target.Labels(labels.NewBuilder(labels.EmptyLabels())))
		t.completeFromJob(&f, target.Job)
	}
	f.Detached = nil // They could be those of a target that is being scraped in the same millisecond.
	last, up, err := lastScrape(t.ctx, s.o.Storage, f.Labels, r.Time-inheritWindow.Milliseconds(), r.Time)
	if err != nil || up != 1 {
		return nil, err
	}
	return t.unmarkedSeries(&seriesSearch{footprint: &f, scrapes: []int64{last}, before: r.Time})
}

// completeFromJob assumes that a target has the same metrics with timestamps as another target of its job.
func (t *term) completeFromJob(f *footprint, job string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for other, state := range t.mu.targets {
		if other.Job == job && len(state.footprint.Timestamped) > len(f.Timestamped) {
			f.Timestamped = state.footprint.Timestamped
			f.Overridden = state.footprint.Overridden
		}
	}
}

// withoutContinued removes the stored keys to which a scrape writes.
func withoutContinued(keys [][]byte, r *scrapepage.Result, storedKey func([]byte) []byte) [][]byte {
	if len(keys) == 0 {
		return nil
	}
	continued := make(map[uint64]bool, r.Samples())
	for key := range r.Keys() {
		continued[model.HashKey(storedKey(key))] = true
	}
	return slices.DeleteFunc(keys, func(key []byte) bool { return continued[model.HashKey(key)] })
}
