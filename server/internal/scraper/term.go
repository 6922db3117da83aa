package scraper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/ingest"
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

	mu struct {
		sync.Mutex
		table   seriesTable
		targets map[*scrape.Target]*targetState
	}
}

// targetState is the state of a target that has been scraped. It is guarded by term.mu.
type targetState struct {
	list        seriesList
	unit, grant uint64  // see Cluster.Grant
	cost        float64 // samples per second of the last successful scrape
	interval    time.Duration
	lastScrape  time.Time
	writing     bool
	saved       bool  // an earlier process has scraped it; see restart.go
	err         error // why the last scrape was not stored completely

	metadataSize int
	metadataTime time.Time // when the metadata was last stored
}

func newTerm(s *Scraper, epoch uint64) *term {
	t := &term{scraper: s, epoch: epoch, missingSince: map[uint64]time.Time{}}
	t.ctx, t.cancel = context.WithCancel(cmp.Or(s.ctx, context.Background()))
	t.mu.table.byHash, t.mu.targets = map[uint64]*series{}, map[*scrape.Target]*targetState{}
	return t
}

// watchRemovals marks the series of removed targets stale, and reports the costs of the others, until the term ends.
func (t *term) watchRemovals() {
	report := rate.Sometimes{Interval: 5 * time.Second}
	for clock.Sleep(t.ctx, clock.Real{}, removalCheckInterval) {
		if cluster := t.scraper.o.Cluster; cluster != nil {
			report.Do(func() { cluster.SetCosts(t.costs()) })
		}
		t.markRemovedTargets(t.scraper.o.Now(), t.scraper.manager.TargetsActive)
		t.markSavedTargets(t.scraper.o.Now())
	}
}

// commit stores a scrape, and records the outcome in the target's state.
func (t *term) commit(target *scrape.Target, start scrapeStart, b *scrapeBatch) {
	up, metadataSize := target.Health() != scrape.HealthBad, target.SizeMetadata()
	t.mu.Lock()
	state := t.mu.targets[target]
	t.mu.Unlock()
	if err := t.checkOrder(target, state, start, b.time); err != nil {
		t.discard(target, state, b, err)
		return
	}
	if state == nil || start.grant != state.grant {
		state = t.newTargetState(target, start.grant, up, b)
	}
	t.mu.Lock()
	t.mu.targets[target] = state
	state.lastScrape, state.writing = time.UnixMilli(b.time), true
	if up {
		state.cost = float64(scrapeOverhead+len(b.samples)) / state.interval.Seconds()
	} else if size := t.scraper.memory.rejectedSize(target); size > 0 && state.cost == 0 {
		// Without a cost, a large target would count as an average one, and the cluster would never free memory for it.
		state.cost = float64(scrapeOverhead+size/typicalSampleBytes) / state.interval.Seconds()
	}
	duplicates, markers := t.mu.table.resolve(&state.list, b, target.GetValue(trackTimestampsLabel) != "")
	describe := up && (metadataSize != state.metadataSize || time.Since(state.metadataTime) > metadataInterval)
	nextScrape := state.lastScrape.Add(state.interval)
	t.mu.Unlock()

	if describe {
		for _, m := range target.ListMetadata() {
			b.Metadata = append(b.Metadata, model.Metadata{Metric: m.MetricFamily, Type: string(m.Type), Help: m.Help, Unit: m.Unit})
		}
	}
	res, err := t.write(&b.Batch, state, !up || markers > 0, nextScrape)
	problem := t.report(target, b, duplicates, res, err)

	t.mu.Lock()
	defer t.mu.Unlock()
	state.writing, state.err = false, problem
	if err != nil {
		t.mu.table.failed(&state.list)
		return
	}
	t.mu.table.stored(&state.list)
	if describe {
		state.metadataSize, state.metadataTime = metadataSize, time.Now()
	}
}

// discard drops a scrape that checkOrder has rejected. state is nil if no scrape of the target has been stored.
func (t *term) discard(target *scrape.Target, state *targetState, b *scrapeBatch, cause error) {
	if errors.Is(cause, errMoved) {
		return // another node scrapes the target
	}
	problem := t.report(target, b, 0, model.AppendResult{}, cause)
	if state != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		state.err = problem
	}
}

// intervalOf returns the scrape interval of a target.
func intervalOf(target *scrape.Target) time.Duration {
	interval, _ := commonmodel.ParseDuration(target.GetValue(commonmodel.ScrapeIntervalLabel)) // validated with the target
	return time.Duration(interval)
}

// newTargetState returns the state of a target before its first scrape under a grant is stored.
func (t *term) newTargetState(target *scrape.Target, grant uint64, up bool, b *scrapeBatch) *targetState {
	state, o := &targetState{unit: unitOf(target), grant: grant, interval: intervalOf(target)}, &t.scraper.o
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
	inherited, err := lastScrapedSeries(t.ctx, o.Storage, target.Labels(labels.NewBuilder(labels.EmptyLabels())), b)
	if err != nil && t.ctx.Err() == nil {
		t.scraper.inheritWarnings.Do(func() {
			o.Logger.Warn("failed to find the earlier series of a target; those that have ended get no stale markers (logged at most once per minute)", "target", target, "err", err)
		})
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.table.adopt(&state.list, inherited)
	return state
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
func (t *term) report(target *scrape.Target, b *scrapeBatch, duplicates int, res model.AppendResult, err error) (problem error) {
	s := t.scraper
	s.metrics.duplicates.Add(float64(duplicates))
	for _, r := range res.Rejected {
		if errors.Is(r.Err, ingest.ErrNoQuorum) { // it has not reached the write path
			s.metrics.unwritten.Inc()
		}
	}
	switch {
	case err != nil:
		s.metrics.unwritten.Add(float64(len(b.samples) - duplicates))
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
func (t *term) storeError(target *scrape.Target) error {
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
func (t *term) markRemovedTargets(now time.Time, activeTargets func() map[string][]*scrape.Target) {
	overdue := map[*scrape.Target]*targetState{}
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
func (t *term) markStale(target *scrape.Target, state *targetState) (ok bool) {
	t.mu.Lock()
	if state.writing || t.mu.targets[target] != state { // its last scrape was slow, or it has returned
		t.mu.Unlock()
		return true
	}
	last := state.lastScrape.UnixMilli()
	b := &scrapeBatch{time: last + state.interval.Milliseconds()}
	t.mu.table.resolve(&state.list, b, false)
	t.mu.Unlock()
	if o := &t.scraper.o; (o.Cluster != nil || state.saved) && o.Storage != nil {
		if err := t.removeFalseMarkers(target, b, last, state.saved); err != nil {
			return false
		}
	}
	if len(b.Series) > 0 {
		if res, err := t.write(&b.Batch, state, true, time.Time{}); err != nil && !errors.Is(err, errMoved) {
			_ = t.report(target, b, 0, res, err) // the target is no longer listed
			return false
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forgetLocked(target, state)
	return true
}

// forgetLocked removes a target and its series.
func (t *term) forgetLocked(target *scrape.Target, state *targetState) {
	t.mu.table.truncate(&state.list, 0)
	if state.list.live = 0; t.mu.targets[target] == state {
		delete(t.mu.targets, target)
	}
}
