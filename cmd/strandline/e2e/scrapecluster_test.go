package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const takeoverShards = 2

const takeoverScrapeConfig = `
global: {scrape_interval: %s}
scrape_configs:
- {job_name: kept, static_configs: [{targets: [%[2]q], labels: {instance: a}}]}
- {job_name: colocated, metrics_path: /colocated, static_configs: [{targets: [%[2]q], labels: {instance: a}}]}
- {job_name: %[3]s, metrics_path: /other, static_configs: [{targets: [%[2]q], labels: {instance: a}}]}
`

// scrapingTrio is a cluster that scrapes one exporter.
type scrapingTrio struct {
	*trio
	mesh *mesh
	// intercept, if set, runs during the next scrape of the job "kept", which then fails.
	intercept atomic.Pointer[func()]
	// hostDown makes the scrapes of the job "colocated" fail.
	hostDown atomic.Bool
}

func (c *scrapingTrio) serveMetrics(w http.ResponseWriter, r *http.Request) {
	failed := r.URL.Path == "/colocated" && c.hostDown.Load()
	if r.URL.Path == "/metrics" {
		if intercept := c.intercept.Swap(nil); intercept != nil {
			(*intercept)()
			failed = true
		}
	}
	if failed {
		http.Error(w, "unreachable", http.StatusBadGateway)
		return
	}
	fmt.Fprint(w, "# TYPE steady gauge\nsteady 1\n")
}

func scrapedSeries(name, job string) string {
	return fmt.Sprintf(`{__name__=%q, instance="a", job=%q}`, name, job)
}

// awaitScraper waits until the given nodes agree on which of them scrapes each target, and until a scrape of
// the job "kept" that began after this call is stored. It returns the node that scrapes that job.
func (c *scrapingTrio) awaitScraper(t *testing.T, step string, nodes ...int) (scraper int) {
	t.Helper()
	begin := time.Now().UnixMilli()
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		owners := map[string]int{}
		used := map[int]bool{}
		for _, i := range nodes {
			var targets struct {
				ActiveTargets []struct{ ScrapePool, Node, Health string }
			}
			require.NoError(ct, getJSON(t.Context(), c.nodes[i].base+"/api/v1/targets", &targets))
			require.Len(ct, targets.ActiveTargets, 3)
			for _, target := range targets.ActiveTargets {
				require.NotEqual(ct, "unknown", target.Health)
				owner := int(target.Node[1] - '1')
				require.Contains(ct, nodes, owner)
				if i == nodes[0] {
					owners[target.ScrapePool] = owner
					used[owner] = true
				}
				require.Equal(ct, owners[target.ScrapePool], owner)
			}
			require.Len(ct, apiData(ct, c.nodes[i].base, `targets/metadata?match_target={job=~%22ke.*%22}`), 1)
		}
		scraper = owners["kept"]
		for _, i := range nodes {
			text, err := get(t.Context(), c.nodes[i].base+"/metrics")
			require.NoError(ct, err)
			require.Contains(ct, text, fmt.Sprintf("prometheus_target_scrape_pool_targets{scrape_job=\"kept\"} %d\n", map[bool]int{true: 1}[i == scraper]))
			require.True(ct, used[i], "every node scrapes")
		}
		up := rawSamples(ct, c.nodes[scraper].base)[scrapedSeries("up", "kept")]
		next := slices.IndexFunc(up, func(s rawSample) bool { return s.time > begin && s.value == "1" })
		require.GreaterOrEqual(ct, next, 0)
		t.Logf("%s: n%d scraped after %d ms", step, scraper+1, up[next].time-begin)
	}, patience, 100*time.Millisecond, step)
	return scraper
}

func (c *scrapingTrio) awaitLatest(t *testing.T, node int, name, job, want string) {
	t.Helper()
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		require.Equal(ct, want, latestValues(ct, c.nodes[node].base)[scrapedSeries(name, job)])
	}, patience, 100*time.Millisecond, scrapedSeries(name, job))
}

// isolateDuringScrape isolates a node while it scrapes, and makes that scrape fail, as if the target
// were unreachable too. It returns the time range in which the scrape began.
func (c *scrapingTrio) isolateDuringScrape(isolate func()) (from, to int64) {
	arrived := make(chan int64)
	intercept := func() { isolate(); arrived <- time.Now().UnixMilli() }
	from = time.Now().Add(-100 * time.Millisecond).UnixMilli()
	c.intercept.Store(&intercept)
	return from, <-arrived
}

func otherNodes(i int) []int { return []int{(i + 1) % 3, (i + 2) % 3} }

// TestScrapeTakeover moves the scraping between nodes in every way that it can move, and checks that
// only the series of targets that are really down or removed are marked stale.
func TestScrapeTakeover(t *testing.T) {
	t.Parallel()
	c := &scrapingTrio{}
	exporter := httptest.NewServer(http.HandlerFunc(c.serveMetrics))
	t.Cleanup(exporter.Close)
	config := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, config, fmt.Sprintf(takeoverScrapeConfig, "1s", exporter.Listener.Addr(), "removed"))
	c.trio, c.mesh = behindProxies(t, 1, "--scrape-config", config, "--shards", fmt.Sprint(takeoverShards), "--flush-interval=2h", "--head-bytes=256MiB")
	scraper := c.awaitScraper(t, "start", 0, 1, 2)

	for _, stop := range []struct {
		name string
		run  func(*strandline, *testing.T)
	}{{"SIGKILL", (*strandline).kill}, {"SIGTERM", (*strandline).terminate}} {
		c.awaitLatest(t, scraper, "steady", "colocated", "1")
		stop.run(c.nodes[scraper], t)
		c.hostDown.Store(true)
		c.awaitLatest(t, c.awaitScraper(t, stop.name, otherNodes(scraper)...), "steady", "colocated", "stale")
		c.hostDown.Store(false)
		c.launch(t, scraper)
		c.await(t, scraper)
		scraper = c.awaitScraper(t, "restart", 0, 1, 2)
	}

	var isolated [][2]int64
	for _, fault := range []struct {
		name string
		set  func(node int, on bool)
	}{
		{"partition", func(node int, on bool) {
			for _, other := range otherNodes(node) {
				c.mesh.stall(node, other, on)
			}
		}},
		{"pause", func(node int, on bool) {
			if on {
				c.nodes[node].pause()
			} else {
				c.nodes[node].signal(syscall.SIGCONT)
			}
		}},
	} {
		from, to := c.isolateDuringScrape(func() { fault.set(scraper, true) })
		isolated = append(isolated, [2]int64{from, to})
		c.awaitScraper(t, fault.name, otherNodes(scraper)...)
		fault.set(scraper, false)
		scraper = c.awaitScraper(t, "end of the "+fault.name, 0, 1, 2)
	}

	write(t, config, fmt.Sprintf(takeoverScrapeConfig, "1500ms", exporter.Listener.Addr(), "added"))
	for _, n := range c.nodes {
		n.signal(syscall.SIGHUP)
	}
	c.awaitLatest(t, scraper, "steady", "removed", "stale")
	c.awaitLatest(t, scraper, "up", "removed", "stale")
	c.awaitLatest(t, scraper, "steady", "added", "1")
	c.awaitScraper(t, "reload", 0, 1, 2)

	stored := rawSamples(t, c.nodes[scraper].base)
	up := stored[scrapedSeries("up", "kept")]
	requireNoFalseMarkers(t, stored[scrapedSeries("steady", "kept")], up)
	for _, span := range isolated {
		for _, s := range up {
			require.False(t, s.value == "0" && span[0] <= s.time && s.time <= span[1], "an isolated node stored up 0 at %d", s.time)
		}
	}
}
