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
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// recorder is an appender that records each sample as "name", "name stale" or "name exemplar".
type recorder struct {
	mu       sync.Mutex
	written  []string
	times    []int64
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

// termFixture drives a term without a scrape manager, at times that the test chooses.
type termFixture struct {
	*recorder
	scraper *Scraper
	term    *term
	now     time.Time
}

func newTermFixture(t *testing.T, cluster Cluster) *termFixture {
	f := &termFixture{recorder: &recorder{}, now: time.UnixMilli(1e6)}
	f.scraper = New(Options{Appender: f.recorder, Cluster: cluster, Now: func() time.Time { return f.now }})
	f.term = newTerm(f.scraper, 1)
	f.scraper.term.Store(f.term)
	t.Cleanup(f.term.cancel)
	return f
}

func newTarget(instance string) *scrape.Target {
	return scrape.NewTarget(labels.FromStrings("instance", instance, "__scrape_interval__", "10s"), &config.ScrapeConfig{}, nil, nil)
}

// scrape commits one scrape, and returns what it wrote. A name that ends in + has an exemplar.
func (f *termFixture) scrape(target *scrape.Target, names ...string) []string {
	f.now = f.now.Add(10 * time.Second)
	a := f.scraper.AppenderV2(scrape.ContextWithTarget(context.Background(), target))
	for _, name := range names {
		var o storage.AppendV2Options
		name, hasExemplar := strings.CutSuffix(name, "+")
		if hasExemplar {
			o.Exemplars = []exemplar.Exemplar{{Labels: labels.FromStrings("trace_id", "1"), Ts: f.now.UnixMilli()}}
		}
		_, _ = a.Append(0, labels.FromStrings("__name__", name), 0, f.now.UnixMilli(), 1, nil, nil, o) // never fails
	}
	_ = a.Commit() // never fails
	return f.take()
}

func (f *termFixture) checkRemovals(after time.Duration, active ...*scrape.Target) {
	defer func(now time.Time) { f.now = now }(f.now)
	f.now = f.now.Add(after)
	f.term.markRemovedTargets(f.now, func() map[string][]*scrape.Target { return map[string][]*scrape.Target{"job": active} })
}

// TestMarkersMatchModel compares the markers with a simple model, for targets that share series,
// expose them in any order, and whose writes sometimes fail.
func TestMarkersMatchModel(t *testing.T) {
	f, rng := newTermFixture(t, nil), rand.New(rand.NewPCG(1, 1))
	targets, owner := []*scrape.Target{newTarget("a"), newTarget("b"), newTarget("c")}, map[string]int{}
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
		require.Len(t, f.term.mu.table.byHash, len(owner))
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
	require.Empty(t, f.term.mu.table.byHash)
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
	require.Equal(t, []string{"m", "up"}, f.scrape(target, "m+", "m", "up"))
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

func TestPendingMarkersAreBounded(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	for i := range 100 {
		f.failures = []error{model.ErrReadOnly}
		f.scrape(target, fmt.Sprint("m", i), "up")
	}
	require.LessOrEqual(t, len(f.term.mu.table.byHash), 4)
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
