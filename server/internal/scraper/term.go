package scraper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/server/internal/scrapepage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// retryDelay is the pause before a write is repeated.
	retryDelay = 250 * time.Millisecond
	// removalCheckInterval is how often a term looks for targets that were removed.
	removalCheckInterval = 250 * time.Millisecond
	// metadataInterval is how often a target's metadata is written if its size has not changed.
	metadataInterval = 10 * time.Minute
	// A scrape with many new series is written in up to maxParts parts, with about partKeyBytes of new labels each.
	partKeyBytes = 1 << 20
	maxParts     = 16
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
	epoch   uint64 // see Cluster.Epoch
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

// targetState is the state of a target that has been scraped. It is guarded by term.mu.
type targetState struct {
	list        scrapepage.List
	unit, grant uint64  // see Cluster.Grant
	cost        float64 // samples per second of the last successful scrape
	interval    time.Duration
	lastScrape  time.Time
	writing     bool
	succeeded   bool     // in some scrape
	overridden  []string // see overriddenLabels; from the first successful scrape
	saved       bool     // an earlier process has scraped it; see restart.go
	err         error    // why the last scrape was not stored completely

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
		if cluster := t.scraper.o.Cluster; cluster != nil {
			report.Do(func() { cluster.SetCosts(t.costs()) })
		}
		t.markRemovedTargets(t.scraper.o.Now(), t.scraper.loops.Active)
		t.markSavedTargets(t.scraper.o.Now())
		t.checkpoint(t.scraper.o.Now())
	}
}

// commit stores a scrape, and records the outcome in the target's state. b is an empty batch.
func (t *term) commit(target *scrapeloop.Target, start scrapeStart, r *scrapepage.Result, b *scrapepage.Batch) {
	up, metadataSize := target.Health() != scrape.HealthBad, target.SizeMetadata()
	t.mu.Lock()
	state := t.mu.targets[target]
	t.mu.Unlock()
	if err := t.checkOrder(target, state, start, r.Time); err != nil {
		t.discard(target, state, r, err)
		return
	}
	if state == nil || start.grant != state.grant {
		state = t.newTargetState(target, start.grant, up, r)
	}
	if up && !state.succeeded { // only this goroutine changes it
		t.recordSuccess(state, overriddenLabels(target, r))
	}
	t.mu.Lock()
	t.mu.unsaved = t.mu.unsaved || t.mu.targets[target] != state
	t.mu.targets[target] = state
	state.lastScrape = time.UnixMilli(r.Time)
	state.writing = true
	if up {
		state.cost = float64(scrapeOverhead+r.Samples()) / state.interval.Seconds()
	} else if samples := t.scraper.rejectedSamples(r); samples > 0 && state.cost == 0 {
		// Without a cost, a large target would count as an average one, and the cluster would never free memory for it.
		state.cost = float64(scrapeOverhead+samples) / state.interval.Seconds()
	}
	t.mu.table.Resolve(&state.list, r, b)
	describe := up && (metadataSize != state.metadataSize || time.Since(state.metadataTime) > metadataInterval)
	nextScrape := state.lastScrape.Add(state.interval)
	t.mu.Unlock()

	if describe {
		for _, m := range target.ListMetadata() {
			b.Metadata = append(b.Metadata, model.Metadata{Metric: m.MetricFamily, Type: string(m.Type), Help: m.Help, Unit: m.Unit})
		}
	}
	res, err := t.writeScrape(b, state, up, nextScrape)
	problem := t.report(target, r.Samples(), b.Duplicates, res, err)

	t.mu.Lock()
	defer t.mu.Unlock()
	state.writing = false
	state.err = problem
	if err != nil {
		t.mu.table.Failed(&state.list)
		return
	}
	t.mu.table.Stored(&state.list, b)
	if describe {
		state.metadataSize = metadataSize
		state.metadataTime = time.Now()
	}
}

// recordSuccess records the first successful scrape of a target.
func (t *term) recordSuccess(state *targetState, overridden []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	state.succeeded = true
	state.overridden = overridden
	t.mu.unsaved = true
}

// discard drops a scrape that checkOrder has rejected. state is nil if no scrape of the target has been stored.
func (t *term) discard(target *scrapeloop.Target, state *targetState, r *scrapepage.Result, cause error) {
	if errors.Is(cause, errMoved) {
		return // another node scrapes the target
	}
	problem := t.report(target, r.Samples(), 0, model.AppendResult{}, cause)
	if state != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		state.err = problem
	}
}

// newTargetState returns the state of a target before its first scrape under a grant is stored.
func (t *term) newTargetState(target *scrapeloop.Target, grant uint64, up bool, r *scrapepage.Result) *targetState {
	state := &targetState{unit: unitOf(target.Target), grant: grant, interval: target.Interval()}
	if up {
		t.recordSuccess(state, overriddenLabels(target, r))
	}
	o := &t.scraper.o
	if grant != 0 { // Another node may have continued the series of earlier grants.
		t.mu.Lock()
		for earlier, s := range t.mu.targets {
			if s.unit == state.unit && s.grant != grant && !s.writing {
				t.forgetLocked(earlier, s)
			}
		}
		t.mu.Unlock()
	}
	if up && o.Cluster == nil || o.Storage == nil {
		return state
	}
	if o.Unavailable() != nil {
		return state // The query would time out, and delay the scrapes of other targets meanwhile.
	}
	if index := t.scraper.units.Load(); index != nil && index.targets[state.unit] > 1 {
		return state // The last stored scrape may be that of another target with the same labels.
	}
	inherited, err := t.inheritedSeries(target.Labels(labels.NewBuilder(labels.EmptyLabels())), state.overridden, r.Time)
	if err != nil && t.ctx.Err() == nil {
		t.scraper.inheritWarnings.Do(func() {
			o.Logger.Warn("failed to find the earlier series of a target; those that have ended get no stale markers (logged at most once per minute)", "target", target, "err", err)
		})
	}
	inherited = withoutRelabeled(inherited, r, o.StoredKey)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.table.Adopt(&state.list, inherited)
	return state
}

// writeScrape stores the batch of a scrape. The storage copies the labels of new series several times, so the first scrape of a
// large target is split. A scrape with stale markers is not, because queries would see old and new series together.
func (t *term) writeScrape(b *scrapepage.Batch, state *targetState, up bool, deadline time.Time) (total model.AppendResult, _ error) {
	reportsAbsence := !up || b.Markers > 0
	parts := min(b.NewKeyBytes/partKeyBytes, maxParts, len(b.Series))
	if reportsAbsence || parts < 2 {
		return t.write(&b.Batch, state, reportsAbsence, deadline)
	}
	part := b.Batch
	for i := range parts {
		from, to := i*len(b.Series)/parts, (i+1)*len(b.Series)/parts
		part.Series = b.Series[from:to]
		part.Refs = b.Refs[from:to]
		res, err := t.write(&part, state, false, deadline)
		if err != nil {
			return total, err
		}
		total.Rejected = append(total.Rejected, res.Rejected...)
		total.Undescribed = append(total.Undescribed, res.Undescribed...)
		part.Metadata = nil
	}
	return total, nil
}

// write stores a batch, except for the series of unavailable shards, and retries temporary failures until the deadline.
//
// A batch that reports the absence of a target or series needs a confirmation that no other node has
// taken over. The failed scrape may be the result of a network partition or a pause of this process,
// during which another node has scraped the target successfully.
func (t *term) write(b *model.Batch, state *targetState, reportsAbsence bool, deadline time.Time) (res model.AppendResult, err error) {
	o := &t.scraper.o
	for {
		if err = t.ctx.Err(); err == nil && reportsAbsence && o.Cluster != nil {
			var confirmed bool
			if confirmed, err = o.Cluster.Confirm(t.ctx, state.unit, state.grant); err == nil && !confirmed {
				err = errMoved
			}
		}
		if err == nil {
			res, err = ingest.PartialAppender{Next: o.Appender, Unavailable: o.Unavailable, StoredKey: o.StoredKey}.Append(t.ctx, b)
		}
		if !t.awaitRetry(err, deadline) {
			return res, err
		}
	}
}

// awaitRetry pauses and returns true if err is temporary, and another attempt can start before the deadline.
func (t *term) awaitRetry(err error, deadline time.Time) bool {
	temporary := errors.Is(err, model.ErrOverloaded) || errors.Is(err, model.ErrUnavailable)
	return temporary && deadline.Sub(t.scraper.o.Now()) >= retryDelay && clock.Sleep(t.ctx, clock.Real{}, retryDelay)
}

// report counts and logs the samples of a scrape that were not stored, and returns the reason. The
// write path counts and logs the series that it rejects.
func (t *term) report(target *scrapeloop.Target, samples, duplicates int, res model.AppendResult, err error) (problem error) {
	s := t.scraper
	s.metrics.duplicates.Add(float64(duplicates))
	for _, r := range res.Rejected {
		if errors.Is(r.Err, ingest.ErrNoQuorum) { // it has not reached the write path
			s.metrics.unwritten.Inc()
		}
	}
	switch {
	case err != nil:
		s.metrics.unwritten.Add(float64(samples - duplicates))
		if t.ctx.Err() == nil && !errors.Is(err, errMoved) {
			s.writeWarnings.Do(func() {
				s.o.Logger.Warn("failed to store a scrape (logged at most once per minute)", "target", target, "err", err)
			})
		}
		return fmt.Errorf("the scrape was not stored: %w", err)
	case len(res.Rejected) > 0:
		return fmt.Errorf("%s rejected; first error: %w", english.Plural(len(res.Rejected), "series was", "series were"), res.Rejected[0].Err)
	case duplicates > 0:
		return fmt.Errorf("dropped %s whose series occurs more than once after metric relabeling", english.Plural(duplicates, "sample", ""))
	case len(res.Undescribed) > 0:
		return fmt.Errorf("the metadata of %s was rejected; first error: %w", english.Plural(len(res.Undescribed), "metric", ""), res.Undescribed[0].Err)
	}
	return nil
}

// storeError returns why the last scrape of a target was not stored completely, or nil.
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
// which takes over the series.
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

	active, unscraped := activeTargets(), map[uint64]bool{}
	builder := labels.NewBuilder(labels.EmptyLabels())
	t.mu.Lock()
	for _, targets := range active {
		for _, target := range targets {
			delete(overdue, target)
			if t.mu.targets[target] == nil {
				unscraped[target.Labels(builder).Hash()] = true
			}
		}
	}
	t.mu.Unlock()
	for target, state := range overdue {
		if !unscraped[target.Labels(builder).Hash()] && !t.markStale(target, state) {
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
	b := t.scraper.pages.NewBatch()
	defer b.Release()
	t.mu.table.End(&state.list, due, b)
	t.mu.Unlock()
	if o := &t.scraper.o; (o.Cluster != nil || state.saved) && o.Storage != nil {
		if err := t.removeFalseMarkers(target, &b.Batch, last, due, state.saved); err != nil {
			return false
		}
	}
	if len(b.Series) > 0 {
		if res, err := t.write(&b.Batch, state, true, time.Time{}); err != nil && !errors.Is(err, errMoved) {
			_ = t.report(target, 0, 0, res, err) // the target is no longer listed
			return false
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if state.lastScrape.UnixMilli() == last { // otherwise, a slow scrape has arrived meanwhile
		t.forgetLocked(target, state)
	}
	return true
}

// forgetLocked removes a target and its series.
func (t *term) forgetLocked(target *scrapeloop.Target, state *targetState) {
	t.mu.table.Forget(&state.list)
	if t.mu.targets[target] == state {
		delete(t.mu.targets, target)
		t.mu.unsaved = true
	}
}
