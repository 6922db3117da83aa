package scraper

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/server/internal/scrapepage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// termFixture drives a term without scrape loops, at times that the test chooses.
type termFixture struct {
	*recorder
	scraper *Scraper
	term    *term
	now     time.Time
	job     *config.ScrapeConfig // of scrapeFully
	pages   map[*scrapeloop.Target]*scrapepage.Page
}

// nodeWith returns a cluster node that has a lease, or a standalone server if that is nil.
func (f *termFixture) nodeWith(lease topology.Lease) topology.Node {
	node := topologytest.Node{Lease: lease, OnNow: func() time.Time { return f.now }}
	if lease != nil {
		node.Name = "n1"
	}
	return node
}

// degradedNode lacks the shards of some series.
type degradedNode struct {
	topology.Node
	unavailable func() func([]byte) bool
}

func (n degradedNode) UnavailableSeries() func([]byte) bool { return n.unavailable() }

func newTermFixture(t *testing.T, cluster topology.Lease) *termFixture {
	f := &termFixture{recorder: &recorder{samples: map[string][]chunks.Sample{}}, now: time.UnixMilli(1e6),
		job: &config.ScrapeConfig{HonorTimestamps: true, HonorLabels: true}, pages: map[*scrapeloop.Target]*scrapepage.Page{}}
	f.scraper = New(Options{Appender: f, DirectAppender: f.recorder, Storage: f.recorder, Node: f.nodeWith(cluster)})
	f.term = newTerm(f.scraper, 1)
	f.scraper.term.Store(f.term)
	t.Cleanup(f.term.cancel)
	return f
}

// Append applies Options.StoredKey, like the write path.
func (f *termFixture) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	relabeled := *b
	relabeled.Series = slices.Clone(b.Series)
	for i := range relabeled.Series {
		relabeled.Series[i].Key = f.scraper.o.StoredKey(b.Series[i].Key)
	}
	return f.recorder.Append(ctx, &relabeled)
}

// scrapeFully is like the scrape loop: the series get the target's labels, and up is added. It returns the result of takeMarkers.
func (f *termFixture) scrapeFully(target *scrapeloop.Target, lines ...string) []string {
	return f.run(target, func(page *scrapepage.Page, tx scrapeloop.Transaction) *scrapepage.Result {
		body := strings.NewReader(strings.Join(lines, "\n") + "\n# EOF\n")
		return page.Read(context.Background(), tx.Time().UnixMilli(), scrapepage.Response{ContentType: "application/openmetrics-text", Body: body}, tx.Reserve)
	})
}

// fail is scrapeFully for a request that fails.
func (f *termFixture) fail(target *scrapeloop.Target, err error) []string {
	return f.run(target, func(page *scrapepage.Page, tx scrapeloop.Transaction) *scrapepage.Result {
		return page.Fail(tx.Time().UnixMilli(), err)
	})
}

func (f *termFixture) run(target *scrapeloop.Target, fetch func(*scrapepage.Page, scrapeloop.Transaction) *scrapepage.Result) []string {
	f.now = f.now.Add(10 * time.Second)
	if f.pages[target] == nil {
		f.pages[target] = f.scraper.pages.NewPage(target.Target, f.job)
	}
	tx := f.scraper.Begin(target, f.now)
	r := fetch(f.pages[target], tx)
	defer r.Release()
	if r.Err == nil || !tx.Skip(r) {
		r.AddReport(0, 0)
		tx.Commit(r)
	}
	return f.takeMarkers()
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
	for instance, want := range map[string][]string{"a": {"histogram", "scraped"}, "b": nil, "c": nil, "new": nil} {
		f.now = time.Unix(1000, 0)
		require.ElementsMatch(t, want, f.fail(newTarget(instance), errors.New("unreachable")), instance)
	}
}

func TestRepeatedSamplesAndExemplars(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	f.failures = []error{model.ErrReadOnly}
	f.scrape(target, "m+", "up")
	require.ErrorIs(t, f.scraper.skips.last(target).err, model.ErrReadOnly)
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
	f.scraper.o.Node = degradedNode{f.scraper.o.Node, func() func([]byte) bool {
		return func(key []byte) bool { return string(model.KeyValue(key, "__name__")) == "lost" }
	}}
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

// largeSeries returns 100 series with a prefix, whose first scrape has three parts.
func largeSeries(prefix string) (series []string) {
	for i := range 100 {
		series = append(series, fmt.Sprintf("%s%d{a=%q}", prefix, i, strings.Repeat("x", 3*partKeyBytes/100)))
	}
	return series
}

func TestOnlyFirstScrapeOfLargeTargetIsSplit(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	for _, want := range []struct {
		prefix           string
		batches, samples int
	}{{"m", 3, 100}, {"m", 1, 100}, {"replaced", 1, 200}} {
		f.batches = 0
		require.Len(t, f.scrape(target, largeSeries(want.prefix)...), want.samples)
		require.Equal(t, want.batches, f.batches)
	}
}

func TestSplitScrapeIsStoredCompletelyOrNotAtAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTermFixture(t, nil)
		f.failures = []error{model.ErrReadOnly}
		require.Empty(t, f.scrape(newTarget("a"), largeSeries("a")...))
		f.failures = append([]error{nil}, slices.Repeat([]error{model.ErrReadOnly}, 100)...)
		require.Len(t, f.scrape(newTarget("b"), largeSeries("b")...), 100)
	})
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
type deposed struct{ topology.SoleLease }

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

func TestDeposedNodeWritesNothing(t *testing.T) {
	target := newTarget("a")
	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(target.Target): 1}})
	require.Equal(t, []string{"m", "up"}, f.scrape(target, "m", "up"))
	f.scraper.o.Node = f.nodeWith(deposed{})
	require.Empty(t, f.scrape(target, "m", "up"))
	require.Empty(t, f.scrape(target, "up"))
	f.fail(newTarget("b"), errors.New("unreachable"))
	f.checkRemovals(time.Hour)
	require.Equal(t, 1, f.batches)
	require.Empty(t, f.scraper.SkippedTargets(), "another node scrapes them")
}

func TestEndedTermWritesNothing(t *testing.T) {
	f := newTermFixture(t, nil)
	f.term.cancel()
	require.Empty(t, f.scrape(newTarget("a"), "up"))
}

func TestDroppedSamplesAreLogged(t *testing.T) {
	f, target := newTermFixture(t, nil), newTarget("a")
	var log strings.Builder
	f.scraper.o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	f.scrapeFully(target, "a 1")
	require.Empty(t, log.String())
	for range 2 {
		f.scrapeFully(target, "a 1", "a 2", "a 3", "b 1 99999")
	}
	require.Regexp(t, `^.*in the future.*job=j.*samples=1\n.*repeat an earlier series.*job=j.*samples=2\n$`, log.String())
}
