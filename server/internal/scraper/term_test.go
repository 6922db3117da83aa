package scraper

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/scrape"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/server/internal/scrapepage"
	"github.com/strandline-db/strandline/shard/model"
)

// recorder is an appender that records each sample as "name", "name stale" or "name exemplar".
type recorder struct {
	mu       sync.Mutex
	written  []string
	times    []int64
	batches  int
	failures []error // returned by the next calls
	reject   error   // for the first series of each batch
}

func (r *recorder) Append(_ context.Context, b *model.Batch) (res model.AppendResult, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.failures) > 0 {
		err, r.failures = r.failures[0], r.failures[1:]
		return res, err
	}
	r.batches++
	for _, s := range b.Series {
		name := string(model.KeyValue(s.Key, "__name__"))
		if s.To > s.From && value.IsStaleNaN(b.V[s.From]) {
			name += " stale"
		}
		if s.ETo > s.EFrom {
			name += " exemplar"
		}
		r.written, r.times = append(r.written, name), append(r.times, b.T[s.From])
	}
	if r.reject != nil {
		res.Rejected = []model.Rejection{{Err: r.reject}}
	}
	return res, nil
}

func (r *recorder) take() (written []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	written, r.written, r.times = r.written, nil, nil
	return written
}

// termFixture drives a term without scrape loops, at times that the test chooses.
type termFixture struct {
	*recorder
	scraper *Scraper
	term    *term
	now     time.Time
	pages   map[*scrapeloop.Target]*scrapepage.Page
}

func newTermFixture(t *testing.T, cluster Cluster) *termFixture {
	f := &termFixture{recorder: &recorder{}, now: time.UnixMilli(1e6), pages: map[*scrapeloop.Target]*scrapepage.Page{}}
	f.scraper = New(Options{Appender: f.recorder, Cluster: cluster, Now: func() time.Time { return f.now }})
	f.term = newTerm(f.scraper, 1)
	f.scraper.term.Store(f.term)
	t.Cleanup(f.term.cancel)
	return f
}

// newTarget returns a target of the job j. pairs are the names and values of further labels.
func newTarget(instance string, pairs ...string) *scrapeloop.Target {
	ls := labels.FromStrings(append(pairs, "instance", instance, "__scrape_interval__", "10s")...)
	return &scrapeloop.Target{Target: scrape.NewTarget(ls, &config.ScrapeConfig{}, nil, nil), Job: "j"}
}

// scrape commits one scrape, and returns what it wrote. The series get no target labels. One that ends in + has an exemplar.
func (f *termFixture) scrape(target *scrapeloop.Target, series ...string) []string {
	f.now = f.now.Add(10 * time.Second)
	var text strings.Builder
	for _, s := range series {
		s, hasExemplar := strings.CutSuffix(s, "+")
		text.WriteString(s + " 1")
		if hasExemplar {
			text.WriteString(` # {trace_id="1"} 1`)
		}
		text.WriteString("\n")
	}
	f.commit(target, f.scraper.Begin(target, f.now), text.String())
	return f.take()
}

// commit completes a scrape with OpenMetrics lines, and without the series that describe it.
func (f *termFixture) commit(target *scrapeloop.Target, tx scrapeloop.Transaction, lines string) {
	if f.pages[target] == nil {
		job := &config.ScrapeConfig{HonorTimestamps: true}
		f.pages[target] = f.scraper.pages.NewPage(scrape.NewTarget(labels.EmptyLabels(), job, nil, nil), job)
	}
	res := scrapepage.Response{ContentType: "application/openmetrics-text", Body: strings.NewReader(lines + "# EOF\n")}
	r := f.pages[target].Read(context.Background(), tx.Time().UnixMilli(), res, tx.Reserve)
	defer r.Release()
	if r.Err != nil {
		panic(r.Err)
	}
	tx.Commit(r)
}

func (f *termFixture) checkRemovals(after time.Duration, active ...*scrapeloop.Target) {
	defer func(now time.Time) { f.now = now }(f.now)
	f.now = f.now.Add(after)
	f.term.markRemovedTargets(f.now, func() map[string][]*scrapeloop.Target { return map[string][]*scrapeloop.Target{"job": active} })
}

// TestMarkersMatchModel compares the markers with a simple model, for targets that share series,
// expose them in any order, and whose writes sometimes fail.
func TestMarkersMatchModel(t *testing.T) {
	f, rng := newTermFixture(t, nil), rand.New(rand.NewPCG(1, 1))
	targets, owner := []*scrapeloop.Target{newTarget("a"), newTarget("b"), newTarget("c")}, map[string]int{}
	for range 3000 {
		k := rng.IntN(len(targets))
		var names []string
		for i := range 12 {
			if i < 6 || rng.IntN(4) > 0 {
				names = append(names, fmt.Sprint("m", (i+4*k)%16))
			}
		}
		if rng.IntN(5) == 0 {
			rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		}
		for _, name := range names {
			owner[name] = k
		}
		if rng.IntN(10) == 0 {
			f.failures = []error{model.ErrReadOnly}
			require.Empty(t, f.scrape(targets[k], names...))
			continue
		}
		want := slices.Clone(names)
		for name, by := range owner {
			if by == k && !slices.Contains(names, name) {
				want = append(want, name+" stale")
				delete(owner, name)
			}
		}
		require.ElementsMatch(t, want, f.scrape(targets[k], names...))
		require.Equal(t, len(owner), f.term.mu.table.Len())
	}
}

func TestRemovedTarget(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	f.scrape(target, "m", "up")
	f.checkRemovals(20 * time.Second)
	f.checkRemovals(time.Hour, target) // the process was paused
	f.failures = []error{model.ErrUnavailable}
	f.checkRemovals(time.Minute)
	require.Empty(t, f.take())

	f.checkRemovals(time.Minute)
	require.Equal(t, f.now.Add(10*time.Second).UnixMilli(), f.times[0])
	require.Equal(t, []string{"m stale", "up stale"}, f.take())
	require.Zero(t, f.term.mu.table.Len())
	require.Empty(t, f.term.mu.targets)
}

func TestReplacedTargetWaitsForSuccessor(t *testing.T) {
	f, old, successor := newTermFixture(t, nil), newTarget("a"), newTarget("a")
	f.scrape(old, "kept", "gone", "up")
	f.checkRemovals(time.Hour, successor)
	require.Empty(t, f.take())
	require.Equal(t, []string{"kept", "up"}, f.scrape(successor, "kept", "up"))
	f.checkRemovals(time.Hour, successor)
	require.Equal(t, []string{"gone stale"}, f.take())
}

func TestTargetIsDownAtFirstScrape(t *testing.T) {
	f := newTermFixture(t, nil)
	stored := promqltest.LoadedStorage(t, `
load 100s
  up{instance="a"} 1x10
  scraped{instance="a"} 1x10
  histogram{instance="a"} {{sum:1 count:1}}x10
  ended{instance="a"} 1x9 stale
  older{instance="a"} 1x9
  up{instance="b"} 1x9 0
  scraped{instance="b"} 1x10
  up{instance="c"} 1x10
  up{instance="c", module="other"} 1x10
  scraped{instance="c", module="other"} 1x10
`)
	f.scraper.o.Storage = stored
	for instance, want := range map[string][]string{"a": {"histogram stale", "scraped stale", "up stale"}, "b": nil, "c": nil, "new": nil} {
		target := newTarget(instance)
		target.Report(f.now, 0, errors.New("unreachable"))
		require.ElementsMatch(t, append(want, "report"), f.scrape(target, "report"), instance)
	}
}

func TestRepeatedSamplesAndExemplars(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	f.failures = []error{model.ErrReadOnly}
	f.scrape(target, "m+", "up")
	require.ErrorIs(t, f.term.storeError(target), model.ErrReadOnly)
	require.EqualValues(t, 2, testutil.ToFloat64(f.scraper.metrics.unwritten))
	require.Equal(t, []string{"m exemplar", "up"}, f.scrape(target, "m+", "up"))
	require.NoError(t, f.term.storeError(target))
	require.Equal(t, []string{"m", "up"}, f.scrape(target, "m+", "m{}", "up"))
	require.ErrorContains(t, f.term.storeError(target), "more than once")
	require.EqualValues(t, 1, testutil.ToFloat64(f.scraper.metrics.duplicates))
	f.reject = model.ErrSeriesLimit
	f.scrape(target, "m", "up")
	require.ErrorIs(t, f.term.storeError(target), model.ErrSeriesLimit)
}

func TestUnavailableShardsAreOmitted(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	f.scraper.o.Unavailable = func() func([]byte) bool {
		return func(key []byte) bool { return string(model.KeyValue(key, "__name__")) == "lost" }
	}
	require.Equal(t, []string{"m", "up"}, f.scrape(target, "m", "lost", "up"))
	require.ErrorContains(t, f.term.storeError(target), "has no quorum")
	require.EqualValues(t, 1, testutil.ToFloat64(f.scraper.metrics.unwritten))
	require.Equal(t, []string{"up", "m stale"}, f.scrape(target, "lost", "up"))
}

func TestTemporaryFailureIsRetried(t *testing.T) {
	f := newTermFixture(t, nil)
	f.failures = []error{model.ErrOverloaded}
	require.Equal(t, []string{"up"}, f.scrape(newTarget("a"), "up"))
}

func TestOnlyFirstScrapeOfLargeTargetIsSplit(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	scrape := func(prefix string) (batches, samples int) {
		var series []string
		for i := range 100 {
			series = append(series, fmt.Sprintf("%s%d{a=%q}", prefix, i, strings.Repeat("x", 3*partKeyBytes/100)))
		}
		f.batches = 0
		samples = len(f.scrape(target, series...))
		return f.batches, samples
	}
	for _, want := range []struct {
		prefix           string
		batches, samples int
	}{{"m", 3, 100}, {"m", 1, 100}, {"replaced", 1, 200}} {
		batches, samples := scrape(want.prefix)
		require.Equal(t, want.batches, batches)
		require.Equal(t, want.samples, samples)
	}
}

func TestPendingMarkersAreBounded(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	for i := range 100 {
		f.failures = []error{model.ErrReadOnly}
		f.scrape(target, fmt.Sprint("m", i), "up")
	}
	require.LessOrEqual(t, f.term.mu.table.Len(), 4)
}

// deposed is a cluster in which this node has been replaced, but does not know it yet.
type deposed struct{ Cluster }

func (deposed) Grant(uint64) uint64 { return 1 }

func (deposed) Fence(uint64) (int64, bool) { return 0, true }

func (deposed) Confirm(context.Context, uint64, uint64) (bool, error) { return false, nil }

func TestRegainedLeaseStartsANewTerm(t *testing.T) {
	s := newTermFixture(t, deposed{}).scraper
	s.setEpoch(0)
	require.True(t, s.setEpoch(2))
	first := s.term.Load()
	require.False(t, s.setEpoch(2))
	require.True(t, s.setEpoch(4))
	require.Error(t, first.ctx.Err())
	require.True(t, s.setEpoch(4))
	require.EqualValues(t, 4, s.term.Load().epoch)
	require.True(t, s.setEpoch(0))
}

func TestDeposedNodeReportsNoAbsence(t *testing.T) {
	f, target, down := newTermFixture(t, deposed{}), newTarget("a"), newTarget("b")
	require.Equal(t, []string{"m", "up"}, f.scrape(target, "m", "up"))
	require.Empty(t, f.scrape(target, "up"))
	down.Report(f.now, 0, errors.New("unreachable"))
	require.Empty(t, f.scrape(down, "up"))
	f.checkRemovals(time.Hour)
	require.Empty(t, f.take())
}

func TestEndedTermWritesNothing(t *testing.T) {
	f := newTermFixture(t, nil)
	f.term.cancel()
	require.Empty(t, f.scrape(newTarget("a"), "up"))
}
