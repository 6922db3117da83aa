package scraper

import (
	"context"
	"fmt"
	"hash/fnv"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/promconfig"
)

// granting is a cluster in which the test sets the grants of this node.
type granting struct {
	Cluster
	grants  map[uint64]uint64
	removed bool // no node has the targets

	after    int64 // see Cluster.Fence
	doubtful bool  // the lease has not been renewed recently
	replaced bool  // the leader has granted the targets to another node
}

func (g *granting) Grant(id uint64) uint64 { return g.grants[id] }

func (g *granting) Fence(uint64) (int64, bool) { return g.after, !g.doubtful }

func (g *granting) Superseded(_ context.Context, id, grant uint64) (bool, error) {
	return g.replaced || grant != g.grants[id], nil
}

func (g *granting) Confirm(_ context.Context, id, grant uint64) (bool, error) {
	return g.removed || grant != 0 && grant == g.grants[id], nil
}

// indexOf returns the index of one job with static targets.
func indexOf(t *testing.T, previous *unitIndex, targets, more string) *unitIndex {
	c, err := load(t, promconfig.Sources{}, fmt.Sprintf(`scrape_configs: [{job_name: j, static_configs: [{targets: [%s]}],
  relabel_configs: [{source_labels: [__address__], regex: "dropped.*", action: drop}], %s}]`, targets, more))
	require.NoError(t, err)
	return newUnitIndex(c, map[string][]*targetgroup.Group{"j": c.Jobs["j"].ServiceDiscoveryConfigs[0].(discovery.StaticConfig)}, previous)
}

func TestUnitVersions(t *testing.T) {
	id := labels.StableHash(labels.FromStrings("instance", "a", "job", "j"))
	base := indexOf(t, nil, "a", "")
	require.Len(t, base.offers, 1)
	require.Equal(t, base.offers[id], indexOf(t, base, "b, a, a", "").offers[id])
	for _, more := range []string{"scrape_interval: 20s", "metrics_path: /other", "sample_limit: 1", "basic_auth: {username: u, password: p}"} {
		changed := indexOf(t, base, "a", more)
		require.Contains(t, changed.offers, id)
		require.NotEqual(t, base.offers, changed.offers, more)
	}
	require.NotEqual(t, indexOf(t, nil, "a", "basic_auth: {username: u, password: p}").offers, indexOf(t, nil, "a", "basic_auth: {username: u, password: q}").offers)
}

func TestConfinedJobsAreSources(t *testing.T) {
	c := withJobs(t, map[promconfig.Precedence]string{
		promconfig.Independent: "[{job_name: working, static_configs: [{targets: [a, a]}]}, {job_name: failing}]",
		promconfig.Covering:    "[{job_name: trusted, static_configs: [{targets: [b]}]}]",
	})
	discovered := map[string][]*targetgroup.Group{}
	for _, name := range []string{"working", "trusted"} {
		discovered[name] = c.Jobs[name].ServiceDiscoveryConfigs[0].(discovery.StaticConfig)
	}
	index := newUnitIndex(c, discovered, nil)
	units, incomplete := index.sources(map[string]bool{"working": true})
	working, failing := index.jobs["working"].id, index.jobs["failing"].id
	require.Equal(t, map[uint64][]uint64{
		working: {labels.StableHash(labels.FromStrings("instance", "a", "job", "working"))},
		failing: {},
	}, units)
	require.Equal(t, map[uint64]bool{working: false, failing: true}, incomplete)
}

func TestEachTargetIsInOneUnit(t *testing.T) {
	for limit, want := range map[int][]string{3: {"a a", "b", "c", "dropped1 dropped2"}, 2: {"a dropped1 b a c dropped2"}} {
		index := indexOf(t, nil, "a, dropped1, b, a, c, dropped2", fmt.Sprint("target_limit: ", limit))
		require.Len(t, index.targets, 3)
		var got []string
		for id := range index.offers {
			var addresses []any
			for _, target := range New(Options{Cluster: &granting{grants: map[uint64]uint64{id: 1}}}).grantedTargets(index)["j"][0].Targets {
				addresses = append(addresses, target["__address__"])
			}
			line := fmt.Sprintln(addresses...)
			got = append(got, line[:len(line)-1])
		}
		slices.Sort(got)
		require.Equal(t, want, got)
	}
}

func TestMovedTargetGetsNoMarkers(t *testing.T) {
	target := newTarget("a")
	cluster := &granting{grants: map[uint64]uint64{unitOf(target): 1}}
	f := newTermFixture(t, cluster)
	f.scrape(target, "m", "n", "up")
	require.Equal(t, []string{"m", "up", "n stale"}, f.scrape(target, "m", "up"))
	require.Equal(t, map[uint64]float64{unitOf(target): (scrapeOverhead + 2) / 10.0}, f.term.costs())

	cluster.grants[unitOf(target)] = 2 // it was on another node, which has marked m stale
	require.Equal(t, []string{"up"}, f.scrape(target, "up"))
	clear(cluster.grants)
	f.checkRemovals(time.Hour)
	require.Empty(t, f.take())
	require.Empty(t, f.term.mu.targets)
	require.Empty(t, f.term.mu.table.byHash)
}

func TestSeriesThatEndsDuringHandover(t *testing.T) {
	target := newTarget("a")
	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(target): 1}})
	f.scraper.o.Storage = promqltest.LoadedStorage(t, `
load 100s
  up{instance="a"} 1x10
  kept{instance="a"} 1x10
  ended{instance="a"} 1x10
`)
	require.Equal(t, []string{"kept", "up", "ended stale"}, f.scrapeSeries(target, labels.FromStrings("__name__", "kept", "instance", "a"), labels.FromStrings("__name__", "up", "instance", "a")))
}

func TestSeriesWithHonoredLabelThatEndsDuringHandover(t *testing.T) {
	series := func(name, namespace string) labels.Labels {
		return labels.FromStrings("__name__", name, "instance", "a", "metrics_path", "/cadvisor", "namespace", namespace)
	}
	target := scrape.NewTarget(labels.FromStrings("instance", "a", "metrics_path", "/cadvisor", "namespace", "kube-system", "__scrape_interval__", "10s"), &config.ScrapeConfig{}, nil, nil)
	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(target): 1}})
	f.scraper.o.Storage = promqltest.LoadedStorage(t, `
load 100s
  up{instance="a", metrics_path="/cadvisor", namespace="kube-system"} 1x10
  kept{instance="a", metrics_path="/cadvisor", namespace="shop"} 1x10
  ended{instance="a", metrics_path="/cadvisor", namespace="batch"} 1x10
  foreign{instance="a", metrics_path="/metrics", namespace="shop"} 1x10
`)
	require.Equal(t, []string{"kept", "up", "ended stale"}, f.scrapeSeries(target, series("kept", "shop"), series("up", "kube-system")))
}

func TestSeriesThatAnotherNodeContinues(t *testing.T) {
	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(newTarget("a")): 1}, removed: true})
	f.scrape(newTarget("a"), "continued", "ended")
	f.scraper.o.Storage = promqltest.LoadedStorage(t, `
load 100s
  continued 1x11
  ended 1x10
  ended{other="series"} 1x11
`)
	f.checkRemovals(time.Hour)
	require.Equal(t, []string{"ended stale"}, f.take())
}

// Two jobs give their targets the same labels, so the stored series of one must not be attributed to the other.
func TestTargetsWithTheSameLabels(t *testing.T) {
	c, err := load(t, promconfig.Sources{}, `scrape_configs:
- {job_name: one, metrics_path: /one, static_configs: [{targets: [a]}], relabel_configs: [{regex: job, action: labeldrop}]}
- {job_name: two, metrics_path: /two, static_configs: [{targets: [a]}], relabel_configs: [{regex: job, action: labeldrop}]}`)
	require.NoError(t, err)
	discovered := map[string][]*targetgroup.Group{}
	for name, job := range c.Jobs {
		discovered[name] = job.ServiceDiscoveryConfigs[0].(discovery.StaticConfig)
	}
	target := newTarget("a")
	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(target): 1}})
	f.scraper.units.Store(newUnitIndex(c, discovered, nil))
	f.scraper.o.Storage = promqltest.LoadedStorage(t, `
load 100s
  up{instance="a"} 1x10
  two{instance="a"} 1x10
`)
	require.Equal(t, []string{"one", "up"}, f.scrapeSeries(target, labels.FromStrings("__name__", "one", "instance", "a"), labels.FromStrings("__name__", "up", "instance", "a")))
}

// Markers of the earlier owner would be dated before the samples of the later one.
func TestTargetIsRemovedSoonAfterItMoved(t *testing.T) {
	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(newTarget("a")): 1}, removed: true})
	f.scrapeSeries(newTarget("a"), labels.FromStrings("__name__", "up", "instance", "a"))
	f.scraper.o.Storage = promqltest.LoadedStorage(t, `
load 100s
  up{instance="a"} 1x11
`)
	f.checkRemovals(time.Hour)
	require.Empty(t, f.take())
	require.Empty(t, f.term.mu.targets)
}

// TestScrapeTimesDoNotDependOnHost fails if a new version of the scrape package ignores alignScrapes.
func TestScrapeTimesDoNotDependOnHost(t *testing.T) {
	o := &scrape.Options{}
	alignScrapes(o)
	manager, err := scrape.NewManager(o, nil, nil, nil, New(Options{}), prometheus.NewRegistry())
	require.NoError(t, err)
	c, err := forScrapeManager(&promconfig.Config{})
	require.NoError(t, err)
	require.NoError(t, manager.ApplyConfig(c))
	want := fnv.New64a()
	fmt.Fprint(want, "cluster{}")
	require.Equal(t, want.Sum64(), reflect.ValueOf(manager).Elem().FieldByName("offsetSeed").Uint())
}

// scrapeSeries is like scrape, for series with labels.
func (f *termFixture) scrapeSeries(target *scrape.Target, series ...labels.Labels) []string {
	f.now = f.now.Add(10 * time.Second)
	a := f.scraper.AppenderV2(scrape.ContextWithTarget(context.Background(), target))
	for _, ls := range series {
		_, _ = a.Append(0, ls, 0, f.now.UnixMilli(), 1, nil, nil, storage.AppendV2Options{}) // never fails
	}
	_ = a.Commit() // never fails
	return f.take()
}
