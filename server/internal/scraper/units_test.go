package scraper

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/promconfig"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// granting is a cluster in which the test sets the grants of this node.
type granting struct {
	topology.SoleLease
	grants  map[uint64]uint64
	removed bool // no node has the targets

	after    int64 // see Lease.Fence
	doubtful bool  // the lease has not been renewed recently
	replaced bool  // the leader has granted the targets to another node
	err      error // of Confirm
}

func (g *granting) Grant(id uint64) uint64 { return g.grants[id] }

func (g *granting) Fence(uint64) (int64, bool) { return g.after, !g.doubtful }

func (*granting) Epoch() uint64 { return 1 }

func (g *granting) Confirm(_ context.Context, id, grant uint64) (bool, error) {
	return g.removed || !g.replaced && grant != 0 && grant == g.grants[id], g.err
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
	require.Equal(t, map[uint64]topology.Source{
		index.jobs["working"].id: {Units: []uint64{labels.StableHash(labels.FromStrings("instance", "a", "job", "working"))}},
		index.jobs["failing"].id: {Units: []uint64{}, Incomplete: true},
	}, index.sources(map[string]bool{"working": true}))
}

func TestEachTargetIsInOneUnit(t *testing.T) {
	for limit, want := range map[int][]string{3: {"a a", "b", "c", "dropped1 dropped2"}, 2: {"a dropped1 b a c dropped2"}} {
		index := indexOf(t, nil, "a, dropped1, b, a, c, dropped2", fmt.Sprint("target_limit: ", limit))
		require.Len(t, index.targets, 3)
		var got []string
		for id := range index.offers {
			var addresses []any
			for _, target := range New(Options{Node: topologytest.Node{Name: "n1", Lease: &granting{grants: map[uint64]uint64{id: 1}}}}).grantedTargets(index)["j"][0].Targets {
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
	cluster := &granting{grants: map[uint64]uint64{unitOf(target.Target): 1}}
	f := newTermFixture(t, cluster)
	f.scrape(target, "m", "n", "up")
	require.Equal(t, []string{"m", "up", "n stale"}, f.scrape(target, "m", "up"))
	require.Equal(t, map[uint64]float64{unitOf(target.Target): (scrapeOverhead + 2) / 10.0}, f.term.costs())

	cluster.grants[unitOf(target.Target)] = 2 // it was on another node, which has marked m stale
	require.Equal(t, []string{"up"}, f.scrape(target, "up"))
	clear(cluster.grants)
	f.checkRemovals(time.Hour)
	require.Empty(t, f.take())
	require.Empty(t, f.term.mu.targets)
	require.Zero(t, f.term.mu.table.Len())
}

func TestSeriesThatEndsDuringHandover(t *testing.T) {
	target := newTarget("a")
	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(target.Target): 1}})
	f.scraper.o.Storage = promqltest.LoadedStorage(t, `
load 100s
  up{instance="a"} 1x10
  kept{instance="a"} 1x10
  ended{instance="a"} 1x10
`)
	require.Equal(t, []string{"kept", "up", "ended stale"}, f.scrape(target, `kept{instance="a"}`, `up{instance="a"}`))
}

func TestRelabeledSeriesContinuesAfterHandover(t *testing.T) {
	target := newTarget("a")
	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(target.Target): 1}})
	f.scraper.o.StoredKey = func(key []byte) []byte {
		return model.AppendKey(nil, labels.NewBuilder(model.KeyLabels(key)).Del("hash").Labels())
	}
	f.scraper.o.Storage = promqltest.LoadedStorage(t, `
load 100s
  up{instance="a"} 1x10
  kept{instance="a"} 1x10
  ended{instance="a"} 1x10
`)
	require.Equal(t, []string{"up", "kept", "ended stale"}, f.scrape(target, `up{instance="a"}`, `kept{instance="a",hash="1"}`))
}

func TestSeriesWithHonoredLabelThatEndsDuringHandover(t *testing.T) {
	series := func(name, namespace string) string {
		return fmt.Sprintf(`%s{instance="a",metrics_path="/cadvisor",namespace=%q}`, name, namespace)
	}
	target := newTarget("a", "metrics_path", "/cadvisor", "namespace", "kube-system")
	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(target.Target): 1}})
	f.scraper.o.Storage = promqltest.LoadedStorage(t, `
load 100s
  up{instance="a", metrics_path="/cadvisor", namespace="kube-system"} 1x10
  kept{instance="a", metrics_path="/cadvisor", namespace="shop"} 1x10
  ended{instance="a", metrics_path="/cadvisor", namespace="batch"} 1x10
  foreign{instance="a", metrics_path="/metrics", namespace="shop"} 1x10
`)
	require.Equal(t, []string{"kept", "up", "ended stale"}, f.scrape(target, series("kept", "shop"), series("up", "kube-system")))
}

func TestSeriesThatAnotherNodeContinues(t *testing.T) {
	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(newTarget("a").Target): 1}, removed: true})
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
	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(target.Target): 1}})
	f.scraper.units.Store(newUnitIndex(c, discovered, nil))
	f.scraper.o.Storage = promqltest.LoadedStorage(t, `
load 100s
  up{instance="a"} 1x10
  two{instance="a"} 1x10
`)
	require.Equal(t, []string{"one", "up"}, f.scrape(target, `one{instance="a"}`, `up{instance="a"}`))
}

// Markers of the earlier owner would be dated before the samples of the later one.
func TestTargetIsRemovedSoonAfterItMoved(t *testing.T) {
	f := newTermFixture(t, &granting{grants: map[uint64]uint64{unitOf(newTarget("a").Target): 1}, removed: true})
	f.scrape(newTarget("a"), `up{instance="a"}`)
	f.scraper.o.Storage = promqltest.LoadedStorage(t, `
load 100s
  up{instance="a"} 1x11
`)
	f.checkRemovals(time.Hour)
	require.Empty(t, f.take())
	require.Empty(t, f.term.mu.targets)
}

func TestScrapeTimesDoNotDependOnHost(t *testing.T) {
	require.Equal(t, "cluster", New(Options{Node: topologytest.Node{Name: "n1", Lease: &granting{}}}).scheduleHost(), "as in earlier releases")
}
