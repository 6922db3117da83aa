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

// term is a period in which this node scrapes without interruption. Nothing is written on behalf of
// a term after it ends, because another node may have continued its series.
type term struct {
	scraper *Scraper
	ctx     context.Context // canceled when the term ends
	cancel  context.CancelFunc
	watcher sync.WaitGroup
	started time.Time
	epoch   uint64 // see Cluster.Epoch

	mu struct {
		sync.Mutex
		table   seriesTable
		targets map[*scrape.Target]*targetState
	}
}

// targetState is the state of a target that has been scraped. It is guarded by term.mu.
type targetState struct {
	list       seriesList
	interval   time.Duration
	lastScrape time.Time
	writing    bool
	err        error // why the last scrape was not stored completely

	metadataSize int
	metadataTime time.Time // when the metadata was last stored
}

func newTerm(s *Scraper, epoch uint64) *term {
	t := &term{scraper: s, epoch: epoch, started: time.Now()}
	t.ctx, t.cancel = context.WithCancel(cmp.Or(s.ctx, context.Background()))
	t.mu.table.byHash, t.mu.targets = map[uint64]*series{}, map[*scrape.Target]*targetState{}
	return t
}

// watchRemovals marks the series of removed targets stale and releases their memory, until the term ends.
func (t *term) watchRemovals() {
	release := rate.Sometimes{Interval: 5 * time.Second}
	for clock.Sleep(t.ctx, clock.Real{}, removalCheckInterval) {
		release.Do(func() { t.scraper.memory.retain(t.scraper.manager.TargetsActive()) })
		t.markRemovedTargets(time.Now(), t.scraper.manager.TargetsActive)
	}
}

// commit stores a scrape, and records the outcome in the target's state.
func (t *term) commit(target *scrape.Target, b *scrapeBatch) {
	up, metadataSize := target.Health() != scrape.HealthBad, target.SizeMetadata()
	t.mu.Lock()
	state := t.mu.targets[target]
	t.mu.Unlock()
	if state == nil {
		state = t.newTargetState(target, up, b.time)
	}
	t.mu.Lock()
	t.mu.targets[target] = state
	state.lastScrape, state.writing = time.UnixMilli(b.time), true
	duplicates, markers := t.mu.table.resolve(&state.list, b, target.GetValue(trackTimestampsLabel) != "")
	describe := up && (metadataSize != state.metadataSize || time.Since(state.metadataTime) > metadataInterval)
	nextScrape := state.lastScrape.Add(state.interval)
	t.mu.Unlock()

	if describe {
		for _, m := range target.ListMetadata() {
			b.Metadata = append(b.Metadata, model.Metadata{Metric: m.MetricFamily, Type: string(m.Type), Help: m.Help, Unit: m.Unit})
		}
	}
	res, err := t.write(&b.Batch, !up || markers > 0, nextScrape)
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

// newTargetState returns the state of a target before its first scrape in this term is stored.
func (t *term) newTargetState(target *scrape.Target, up bool, now int64) *targetState {
	interval, _ := commonmodel.ParseDuration(target.GetValue(commonmodel.ScrapeIntervalLabel)) // validated with the target
	state, o := &targetState{interval: time.Duration(interval)}, &t.scraper.o
	if up || o.Storage == nil {
		return state
	}
	inherited, err := lastScrapedSeries(t.ctx, o.Storage, target.Labels(labels.NewBuilder(labels.EmptyLabels())), now)
	if err != nil && t.ctx.Err() == nil {
		o.Logger.Warn("failed to find the series of a target that is down; they get no stale markers", "target", target, "err", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.table.adopt(&state.list, inherited)
	return state
}

// write stores a batch, and retries temporary failures until the deadline.
//
// A batch that reports the absence of a target or series needs a confirmation of this node's
// leadership. The failed scrape may be the result of a network partition or a pause of this process,
// during which another node has scraped the target successfully.
func (t *term) write(b *model.Batch, reportsAbsence bool, deadline time.Time) (res model.AppendResult, err error) {
	o := &t.scraper.o
	for {
		if err = t.ctx.Err(); err == nil && reportsAbsence && o.Cluster != nil {
			err = o.Cluster.ConfirmLeadership(t.ctx, t.epoch)
		}
		if err == nil {
			res, err = o.Appender.Append(t.ctx, b)
		}
		temporary := errors.Is(err, model.ErrOverloaded) || errors.Is(err, model.ErrUnavailable)
		if !temporary || time.Until(deadline) < retryDelay || !clock.Sleep(t.ctx, clock.Real{}, retryDelay) {
			return res, err
		}
	}
}

// report counts and logs the samples of a scrape that were not stored, and returns the reason. The
// write path counts and logs the series that it rejects.
func (t *term) report(target *scrape.Target, b *scrapeBatch, duplicates int, res model.AppendResult, err error) (problem error) {
	s := t.scraper
	s.metrics.duplicates.Add(float64(duplicates))
	switch {
	case err != nil:
		s.metrics.unwritten.Add(float64(len(b.samples) - duplicates))
		if t.ctx.Err() == nil {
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
		if !state.writing && now.Sub(state.lastScrape) > state.interval*21/10 {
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

// markStale writes stale markers for all series that a removed target still owns, and forgets it.
func (t *term) markStale(target *scrape.Target, state *targetState) (ok bool) {
	t.mu.Lock()
	if state.writing { // its last scrape was slow
		t.mu.Unlock()
		return true
	}
	b := &scrapeBatch{time: state.lastScrape.Add(state.interval).UnixMilli()}
	_, markers := t.mu.table.resolve(&state.list, b, false)
	t.mu.Unlock()
	if markers > 0 {
		if res, err := t.write(&b.Batch, true, time.Time{}); err != nil {
			_ = t.report(target, b, 0, res, err) // the target is no longer listed
			return false
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.table.stored(&state.list)
	delete(t.mu.targets, target)
	return true
}
