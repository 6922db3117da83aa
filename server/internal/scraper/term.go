package scraper

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/server/internal/scrapepage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// removalCheckInterval is how often a term looks for targets that were removed.
	removalCheckInterval = 250 * time.Millisecond
	// metadataInterval is how often a target's metadata is written if its size has not changed.
	metadataInterval = 10 * time.Minute
)

// errMoved means that a write was discarded because another node may have continued its series.
var errMoved = errors.New("another node has taken over scraping")

// term is a period in which this node has a lease without interruption. Nothing is written on behalf of
// a term after it ends, because another node may have continued its series.
type term struct {
	scraper *Scraper
	ctx     context.Context // canceled when the term ends
	cancel  context.CancelFunc
	watcher sync.WaitGroup
	merger  merger
	epoch   uint64 // see Lease.Epoch
	// missingSince has the time at which discovery first lacked the unit of a saved target. Only the watcher uses it.
	missingSince map[uint64]time.Time

	checkpointed time.Time // when the watcher last saved the targets

	mu struct {
		sync.Mutex
		table   *scrapepage.Table
		targets map[*scrapeloop.Target]*targetState
		unsaved bool // targets has changed since the last checkpoint
	}
}

// targetState is the state of a target that has been scraped. It is changed under term.mu, and only by the target's own loop
// while the target exists.
type targetState struct {
	list        scrapepage.List
	unit, grant uint64  // see Lease.Grant
	cost        float64 // samples per second of the last successful scrape
	interval    time.Duration
	lastScrape  time.Time
	writing     bool
	err         error // why the last stored scrape is incomplete

	// These are for the series that the list cannot mark stale; see inherit.go.
	inherits   bool         // another node or process may have scraped the target
	skipped    bool         // some scrape was skipped
	stored     [2]int64     // the times of the last two stored scrapes, newest first; 0 if there is none
	relabeling uint64       // the version of write-relabel-configs before the last of them
	footprint  footprint    // of the series under that version
	covered    uint64       // the scrapepage.Result.Number up to which the footprint has all series; 0 if there is none
	markers    *model.Batch // inherited stale markers that have not been stored yet

	hasSamples   bool // a successful scrape has been stored
	metadataSize int
	metadataTime time.Time // when the metadata was last stored
}

func newTerm(s *Scraper, epoch uint64) *term {
	t := &term{scraper: s, epoch: epoch, missingSince: map[uint64]time.Time{}}
	t.ctx, t.cancel = context.WithCancel(cmp.Or(s.ctx, context.Background()))
	t.mu.table = scrapepage.NewTable()
	t.mu.targets = map[*scrapeloop.Target]*targetState{}
	return t
}

// watchRemovals marks the series of removed targets stale, and reports the costs of the others, until the term ends.
func (t *term) watchRemovals() {
	report := rate.Sometimes{Interval: 5 * time.Second}
	for clock.Sleep(t.ctx, clock.Real{}, removalCheckInterval) {
		if o := &t.scraper.o; o.inCluster() {
			report.Do(func() { o.lease().SetCosts(t.costs()) })
		}
		t.markRemovedTargets(t.scraper.o.Node.Now(), t.scraper.loops.Active)
		t.markSavedTargets(t.scraper.o.Node.Now())
		t.checkpoint(t.scraper.o.Node.Now())
	}
}

// commit stores a scrape, and records the outcome in the target's state. merge is write.merge.
func (t *term) commit(target *scrapeloop.Target, grant uint64, r *scrapepage.Result, merge bool) error {
	b := t.scraper.pages.NewBatch(r.Samples())
	defer b.Release()
	up, metadataSize := r.Err == nil, target.SizeMetadata()
	state := t.stateOf(target, grant, r.Time)
	relabeling := t.scraper.relabeling.Load()
	footprint, changed := t.footprintAfter(target, state, r, relabeling)
	markers := t.inheritedMarkers(target, state, r, footprint, relabeling)

	t.mu.Lock()
	t.mu.targets[target] = state // markStale can have removed it meanwhile
	state.lastScrape = time.UnixMilli(r.Time)
	state.writing = true
	if up {
		state.cost = float64(scrapeOverhead+r.Samples()) / state.interval.Seconds()
	}
	t.mu.table.Resolve(&state.list, r, b)
	describe := up && (metadataSize != state.metadataSize || time.Since(state.metadataTime) > metadataInterval)
	nextScrape := state.lastScrape.Add(state.interval)
	mayHaveNewLabels := !state.hasSamples || state.relabeling != relabeling
	t.mu.Unlock()

	if mayHaveNewLabels {
		omitOldStarts(&b.Batch, r.Time)
	}
	if describe {
		for _, m := range target.ListMetadata() {
			b.Metadata = append(b.Metadata, model.Metadata{Metric: m.MetricFamily, Type: string(m.Type), Help: m.Help, Unit: m.Unit})
		}
	}
	w := write{batch: &b.Batch, unit: state.unit, grant: state.grant, reportsAbsence: !up || b.Markers > 0, merge: merge, deadline: nextScrape}
	res, err := t.writeScrape(w, b.NewKeyBytes)
	if err == nil {
		res.Rejected = t.writeReportInReserve(target.Job, w, b, res.Rejected)
		markers = t.writeInherited(state, cmp.Or(markers, state.markers), nextScrape)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	state.writing = false
	if err != nil {
		t.mu.table.Failed(&state.list)
		state.skipped = true
		return err
	}
	t.mu.table.Stored(&state.list, b)
	t.mu.unsaved = t.mu.unsaved || changed
	state.err = t.scraper.reportLosses(b.Duplicates, res)
	state.stored = [2]int64{r.Time, state.stored[0]}
	state.relabeling = relabeling
	state.footprint = footprint
	state.markers = markers
	state.covered = 0
	if up {
		state.covered = r.Number
		state.hasSamples = true
	}
	if describe {
		state.metadataSize = metadataSize
		state.metadataTime = time.Now()
	}
	return nil
}

// footprintAfter returns the footprint of a target including a scrape, and whether that differs from the previous one.
func (t *term) footprintAfter(target *scrapeloop.Target, state *targetState, r *scrapepage.Result, relabeling uint64) (f footprint, changed bool) {
	s := t.scraper
	f = state.footprint
	series := r.Keys()
	if state.stored[0] == 0 || state.relabeling != relabeling {
		f = s.newFootprint(target.Labels(labels.NewBuilder(labels.EmptyLabels())))
		changed = true
	} else if state.covered != 0 && state.covered+1 == r.Number {
		series = r.NewKeys()
	}
	grown := f.add(series, s.o.StoredKey)
	return f, changed || grown
}

// writeInherited stores inherited stale markers, which may be nil. It returns them if they must be written again.
func (t *term) writeInherited(state *targetState, markers *model.Batch, deadline time.Time) (pending *model.Batch) {
	if markers == nil {
		return nil
	}
	_, err := t.write(write{batch: markers, unit: state.unit, grant: state.grant, reportsAbsence: true, relabeled: true, deadline: deadline})
	if err != nil {
		return markers
	}
	return nil
}

// skip records a scrape without a complete response that is no evidence about the target.
func (t *term) skip(target *scrapeloop.Target, grant uint64, r *scrapepage.Result) {
	state := t.stateOf(target, grant, r.Time)
	t.mu.Lock()
	defer t.mu.Unlock()
	state.skipped = true
	if samples := t.scraper.rejectedSamples(r); samples > 0 && state.cost == 0 {
		// Without a cost, a large target would count as an average one, and the cluster would never free memory for it.
		state.cost = float64(scrapeOverhead+samples) / state.interval.Seconds()
	}
	if r.Memory() == 0 { // The target has released the reservation that covers its list.
		t.mu.table.Forget(&state.list)
		state.stored = [2]int64{}
	}
}

// stateOf returns the state of a target under a grant. It creates one for the first scrape, whose time is given.
func (t *term) stateOf(target *scrapeloop.Target, grant uint64, scraped int64) *targetState {
	t.mu.Lock()
	defer t.mu.Unlock()
	if state := t.mu.targets[target]; state != nil && state.grant == grant {
		return state
	}
	state := &targetState{unit: unitOf(target.Target), grant: grant, interval: target.Interval(), lastScrape: time.UnixMilli(scraped)}
	_, restarted := t.scraper.savedFootprint(state.unit)
	state.inherits = restarted || t.scraper.o.inCluster()
	if grant != 0 { // Another node may have continued the series of earlier grants.
		for earlier, s := range t.mu.targets {
			if s.unit == state.unit && s.grant != grant && !s.writing {
				t.forgetLocked(earlier, s)
			}
		}
	}
	t.mu.targets[target] = state
	return state
}

// storeError returns why the last stored scrape of a target is incomplete, or nil.
func (t *term) storeError(target *scrapeloop.Target) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if state := t.mu.targets[target]; state != nil {
		return state.err
	}
	return nil
}

// markRemovedTargets writes the stale markers of targets that no longer exist. Like Prometheus, it
// waits a little more than two intervals, because the target may return, and dates the markers at the
// first missing scrape. It also waits for the first scrape of any new target with the same labels,
// which takes over the series. If that scrape is skipped, the new target finds them in the storage later.
func (t *term) markRemovedTargets(now time.Time, activeTargets func() map[string][]*scrapeloop.Target) {
	overdue := map[*scrapeloop.Target]*targetState{}
	t.mu.Lock()
	for target, state := range t.mu.targets {
		if !state.writing && isOverdue(state.lastScrape, state.interval, now) {
			overdue[target] = state
		}
	}
	t.mu.Unlock()
	if len(overdue) == 0 {
		return
	}

	active := activeTargets()
	unscraped, skipped := map[uint64]bool{}, map[uint64]bool{}
	t.mu.Lock()
	for _, targets := range active {
		for _, target := range targets {
			delete(overdue, target)
			switch state := t.mu.targets[target]; {
			case state == nil || state.stored[0] == 0 && !state.skipped:
				unscraped[unitOf(target.Target)] = true
			case state.stored[0] == 0:
				skipped[state.unit] = true
			}
		}
	}
	for target, state := range overdue {
		if skipped[state.unit] && !state.writing {
			t.forgetLocked(target, state)
		}
	}
	t.mu.Unlock()
	for target, state := range overdue {
		if !unscraped[state.unit] && !t.markStale(target, state) {
			return // the next check tries again
		}
	}
}

// isOverdue reports whether a target has missed two scrapes.
func isOverdue(lastScrape time.Time, interval time.Duration, now time.Time) bool {
	return now.Sub(lastScrape) > interval*21/10
}

// markStale writes stale markers for all series that a removed target still owns, unless the target has
// only moved to another node, and forgets it.
func (t *term) markStale(target *scrapeloop.Target, state *targetState) (ok bool) {
	t.mu.Lock()
	if state.writing || t.mu.targets[target] != state { // its last scrape was slow, or it has returned
		t.mu.Unlock()
		return true
	}
	last := state.lastScrape.UnixMilli()
	due := last + state.interval.Milliseconds()
	b := t.scraper.pages.NewBatch(state.list.Len())
	defer b.Release()
	t.mu.table.End(&state.list, due, b)
	t.mu.Unlock()
	if o := &t.scraper.o; o.inCluster() && o.Storage != nil {
		if err := t.removeFalseMarkers(target, &b.Batch, last, due); err != nil {
			return false
		}
	}
	if len(b.Series) > 0 && !t.writeEnd(target, write{batch: &b.Batch, unit: state.unit, grant: state.grant}) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if state.lastScrape.UnixMilli() == last { // otherwise, a slow scrape has arrived meanwhile
		t.forgetLocked(target, state)
	}
	return true
}

// writeEnd writes the stale markers of a removed target. It returns false if they must be written again.
func (t *term) writeEnd(target *scrapeloop.Target, w write) (done bool) {
	w.reportsAbsence = true
	_, err := t.write(w)
	if err != nil && !errors.Is(err, errMoved) {
		t.scraper.warnOfFailedWrite(target, err)
		return false
	}
	return t.ctx.Err() == nil
}

// forgetLocked removes a target and its series.
func (t *term) forgetLocked(target *scrapeloop.Target, state *targetState) {
	t.mu.table.Forget(&state.list)
	if t.mu.targets[target] == state {
		delete(t.mu.targets, target)
		t.mu.unsaved = true
	}
}
