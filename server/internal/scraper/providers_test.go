package scraper

import (
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/prometheus/discovery"
	sdhttp "github.com/prometheus/prometheus/discovery/http"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/internal/alertmanagersd"
	"github.com/strandline-db/strandline/server/internal/promconfig"
	"github.com/strandline-db/strandline/server/internal/providers"
)

// discoveredAddresses returns the sorted addresses of a job's targets.
func discoveredAddresses(s *providers.Set, job string) (addresses []string) {
	for _, group := range s.Groups(job) {
		for _, target := range group.Targets {
			addresses = append(addresses, string(target["__address__"]))
		}
	}
	slices.Sort(addresses)
	return addresses
}

// startHTTPDiscovery serves the target 127.0.0.1:PORT at /PORT, and no targets at /empty. Paths below /slow
// respond after release is closed, and /broken fails.
func startHTTPDiscovery(t *testing.T) (addr string, release chan struct{}) {
	release = make(chan struct{})
	return startExporter(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/slow/") {
			select {
			case <-release:
			case <-r.Context().Done():
			}
		}
		w.Header().Set("Content-Type", "application/json")
		switch name := path.Base(r.URL.Path); name {
		case "broken":
			w.WriteHeader(http.StatusNotFound)
		case "empty":
			fmt.Fprint(w, "[]")
		default:
			fmt.Fprintf(w, `[{"targets": ["127.0.0.1:%s"]}]`, name)
		}
	}), release
}

// dropAll keeps a test from scraping the addresses that it discovers.
const dropAll = "relabel_configs: [{action: drop}]"

func awaitDiscoveryProblem(t *testing.T, s *Scraper, want string) {
	t.Helper()
	eventually(t, func(c *assert.CollectT) { require.Equal(c, want, s.DiscoveryProblem()) })
}

func TestProvidersWithoutTargetsSynchronize(t *testing.T) {
	require.NotEmpty(t, New(Options{}).DiscoveryProblem(), "no configuration has been applied")
	addr, _ := startHTTPDiscovery(t)
	for _, config := range []string{"", fmt.Sprintf(`scrape_configs:
- {job_name: none}
- {job_name: static, static_configs: [{targets: []}]}
- {job_name: file, file_sd_configs: [{files: [missing/*.json]}]}
- {job_name: http, http_sd_configs: [{url: "http://%s/empty"}]}`, addr)} {
		s, _, _ := startScraper(t, Options{}, config)
		awaitDiscoveryProblem(t, s, "")
		require.True(t, s.Synchronized())
		require.False(t, s.Starting())
	}
}

func TestSlowAndFailingProviders(t *testing.T) {
	addr, release := startHTTPDiscovery(t)
	exporter := startExporter(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "m 1\n") })
	s, r, _ := startScraper(t, Options{}, fmt.Sprintf(`scrape_configs:
- {job_name: a, http_sd_configs: [{url: "http://%[1]s/slow/empty"}]}
- {job_name: b, scrape_interval: 100ms, http_sd_configs: [{url: "http://%[1]s/broken"}], static_configs: [{targets: [%[2]q]}]}`, addr, exporter))
	eventually(t, func(c *assert.CollectT) { require.Contains(c, r.take(), "up") })
	awaitDiscoveryProblem(t, s, `http discovery of job "a" has not synchronized (and 1 more)`)
	require.True(t, s.Starting())

	close(release)
	awaitDiscoveryProblem(t, s, `http discovery of job "b" has not synchronized`)
	eventually(t, func(c *assert.CollectT) { require.False(c, s.Starting(), "the remaining provider has failed") })
	require.Equal(t, 1, testutil.CollectAndCount(newDiscoveryMetric(s)))
	require.Equal(t, []string{"b"}, s.targets.FailingJobs())
	require.False(t, s.Synchronized())
}

func TestInvalidDiscoveryFileIsPending(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "new"), []byte(text), 0o600))
		require.NoError(t, os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, name)))
	}
	write("a.json", `[{"targets": ["127.0.0.1:1"]}]`)
	write("b.json", "{")
	s, _, log := startScraper(t, Options{}, fmt.Sprintf(`scrape_configs: [{job_name: a, file_sd_configs: [{files: ["%s/*.json"], refresh_interval: 100ms}], %s}]`, dir, dropAll))
	eventually(t, func(c *assert.CollectT) { require.Greater(c, strings.Count(log.String(), "Error reading file"), 4) })
	require.Equal(t, `file discovery of job "a" has not synchronized`, s.DiscoveryProblem())
	write("b.json", `[{"targets": ["127.0.0.1:2"]}]`)
	awaitDiscoveryProblem(t, s, "")
	require.Len(t, discoveredAddresses(s.targets, "a"), 2)
}

func TestReloadKeepsTargetsUntilSynchronized(t *testing.T) {
	addr, release := startHTTPDiscovery(t)
	config := func(paths ...string) string {
		var entries []string
		for _, p := range paths {
			entries = append(entries, fmt.Sprintf(`{url: "http://%s/%s"}`, addr, p))
		}
		return fmt.Sprintf("scrape_configs: [{job_name: a, http_sd_configs: [%s], %s}]", strings.Join(entries, ","), dropAll)
	}
	s, _, _ := startScraper(t, Options{}, config("1", "2"))
	reload := func(paths ...string) []string {
		c, err := load(t, promconfig.Sources{}, config(paths...))
		require.NoError(t, err)
		require.NoError(t, s.Apply(c))
		return discoveredAddresses(s.targets, "a")
	}
	awaitDiscoveryProblem(t, s, "")
	both := []string{"127.0.0.1:1", "127.0.0.1:2"}
	require.Equal(t, both, reload("1", "2"))
	require.True(t, s.Synchronized(), "the providers are unchanged")

	require.Equal(t, both, reload("broken", "2"))
	require.Equal(t, both, reload("slow/3", "2"))
	require.False(t, s.Synchronized())
	require.Empty(t, s.DiscoveryProblem(), "a reload must not make all nodes unhealthy")
	require.Equal(t, both[:1], reload("slow/3"), "a provider was removed without a replacement")

	close(release)
	eventually(t, func(c *assert.CollectT) { require.True(c, s.Synchronized()) })
	require.Equal(t, []string{"127.0.0.1:3"}, discoveredAddresses(s.targets, "a"))
}

func TestStartAndReloadAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{})
		require.NoError(t, s.Apply(&promconfig.Config{PendingObjects: []providers.Pending{{Source: "objects"}}}))
		time.Sleep(maxStartTime - time.Second)
		require.True(t, s.Starting())
		time.Sleep(time.Second)
		require.False(t, s.Starting())
		require.Equal(t, "objects has not synchronized", s.DiscoveryProblem())

		require.NoError(t, s.Apply(&promconfig.Config{}))
		time.Sleep(time.Second)
		s.targets.Apply(map[string]discovery.Configs{"a": {&sdhttp.SDConfig{}}}, nil)
		require.Empty(t, s.DiscoveryProblem())
		time.Sleep(reloadGrace)
		require.Equal(t, `http discovery of job "a" has not synchronized`, s.DiscoveryProblem())
		require.False(t, s.Starting())
	})
}

func TestHangingDiscoveryIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{})
		require.NoError(t, s.Apply(&promconfig.Config{}))
		s.targets.Apply(map[string]discovery.Configs{"web": {&sdhttp.SDConfig{}}, "pods": {&kubernetes.SDConfig{}}}, nil) // nothing runs them
		time.Sleep(maxStartTime - time.Second)
		require.Zero(t, testutil.CollectAndCount(newDiscoveryMetric(s)))
		require.Empty(t, s.KubernetesHangs())

		time.Sleep(time.Second)
		require.Equal(t, 1, testutil.CollectAndCount(newDiscoveryMetric(s)))
		require.Contains(t, fmt.Sprint(s.DiscoveryFailures()), `http discovery of job "web" has not synchronized`)
		require.Contains(t, fmt.Sprint(s.KubernetesHangs()), `kubernetes discovery of job "pods" has not synchronized`)
	})
}

func TestConfinedDiscoveryDoesNotAffectTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{})
		require.NoError(t, s.Apply(&promconfig.Config{}))
		s.config.Store(withJobs(t, map[promconfig.Precedence]string{promconfig.Independent: "[{job_name: confined}]", promconfig.Covering: "[{job_name: trusted}]"}))
		stuck := discovery.Configs{&sdhttp.SDConfig{}} // nothing runs it
		s.targets.Apply(map[string]discovery.Configs{"confined": stuck}, nil)
		require.True(t, s.Starting(), "the node must wait for a provider that is merely slow")
		time.Sleep(reloadGrace)
		require.False(t, s.Starting(), "the node must not wait longer")
		require.Empty(t, s.DiscoveryProblem())
		require.True(t, s.Synchronized())

		s.targets.Apply(map[string]discovery.Configs{"confined": stuck, "trusted": stuck}, nil)
		require.Equal(t, `http discovery of job "trusted" has not synchronized`, s.DiscoveryProblem())
	})
}

// The namespace "fast" is listed immediately, and "slow" only when the test allows it.
//
//tier:long
func TestKubernetesSynchronization(t *testing.T) {
	const pods = 2000
	kinds := map[string]string{"pods": "Pod", "nodes": "Node", "services": "Service", "endpoints": "Endpoints", "endpointslices": "EndpointSlice", "ingresses": "Ingress"}
	release := make(chan struct{})
	addr := startExporter(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		resource := path.Base(r.URL.Path)
		if r.URL.Query().Has("sendInitialEvents") { // the client falls back to a list
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		if r.URL.Query().Has("watch") {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			return
		}
		namespace := path.Base(path.Dir(r.URL.Path))
		if namespace == "slow" || resource == "nodes" {
			select {
			case <-release:
			case <-r.Context().Done():
			}
		}
		var items []string
		for i := 0; resource == "pods" && namespace != "empty" && i < pods; i++ {
			items = append(items, fmt.Sprintf(`{"metadata": {"namespace": %q, "name": "p%d"}, "spec": {"containers": [{}]}, "status": {"podIP": "127.0.0.1"}}`, namespace, i))
		}
		fmt.Fprintf(w, `{"kind": "%sList", "items": [%s]}`, kinds[resource], strings.Join(items, ","))
	})
	job := func(name, role, namespaces string) string {
		return fmt.Sprintf("\n- {job_name: %s, kubernetes_sd_configs: [{api_server: 'http://%s', role: %s, namespaces: {names: [%s]}}], %s}", name, addr, role, namespaces, dropAll)
	}
	config := "scrape_configs:" + job("empty", "pod", "empty")
	for _, role := range []string{"pod", "node", "service", "endpoints", "endpointslice", "ingress"} {
		config += job(role, role, "fast, slow")
	}
	s, _, _ := startScraper(t, Options{}, config)
	eventually(t, func(c *assert.CollectT) { require.Len(c, discoveredAddresses(s.targets, "pod"), pods) })
	awaitDiscoveryProblem(t, s, `kubernetes discovery of job "endpoints" has not synchronized (and 5 more)`)
	require.Never(t, func() bool { return !strings.Contains(s.DiscoveryProblem(), "5 more") }, time.Second, 50*time.Millisecond)

	close(release)
	awaitDiscoveryProblem(t, s, "")
	require.Len(t, discoveredAddresses(s.targets, "pod"), 2*pods)
}

func TestAlertmanagersRemainUntilSynchronized(t *testing.T) {
	addr, release := startHTTPDiscovery(t)
	var a *alertmanagersd.Discovery
	s, _, log := startScraper(t, Options{OtherPending: func() []providers.Pending { return a.Pending() }}, "")
	var current atomic.Value
	set := func(groups []alertmanager.Group) { current.Store(fmt.Sprint(groups[1].URLs)) }
	a = alertmanagersd.New(s.Providers(), slog.New(slog.NewTextHandler(log, nil)), set)
	t.Cleanup(a.Close)
	apply := func(path, more string) {
		c, err := load(t, promconfig.Sources{Whole: true}, fmt.Sprintf(`alerting: {alertmanagers: [{http_sd_configs: [{url: "http://%s/%s"}], %s}]}`, addr, path, more))
		require.NoError(t, err)
		require.NoError(t, a.Apply(c.Alerting, alertmanager.Group{}))
	}
	apply("slow/1", "")
	require.Equal(t, "http discovery of the Alertmanagers has not synchronized", s.DiscoveryProblem())
	require.True(t, s.Starting())
	close(release)
	awaitDiscoveryProblem(t, s, "")
	const first = "[http://127.0.0.1:1/api/v2/alerts]"
	require.Equal(t, first, current.Load())

	apply("broken", "")
	require.Equal(t, first, current.Load())
	apply("other/broken", "basic_auth: {username: u, password: p}")
	require.Equal(t, "[]", current.Load(), "the credentials are for other addresses")
}

func TestAlertmanagerDiscoveryFailsAfterSynchronizing(t *testing.T) {
	var revoked atomic.Bool
	addr := startExporter(t, func(w http.ResponseWriter, _ *http.Request) {
		if revoked.Load() {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `[{"targets": ["127.0.0.1:1"]}]`)
	})
	var a *alertmanagersd.Discovery
	s, _, log := startScraper(t, Options{OtherFailing: func() bool { return a.Failing() }}, "")
	var current atomic.Value
	set := func(groups []alertmanager.Group) { current.Store(groups[1].URLs) }
	a = alertmanagersd.New(s.Providers(), slog.New(slog.NewTextHandler(log, nil)), set)
	t.Cleanup(a.Close)
	c, err := load(t, promconfig.Sources{Whole: true}, fmt.Sprintf(`alerting: {alertmanagers: [{http_sd_configs: [{url: "http://%s", refresh_interval: 1s}]}]}`, addr))
	require.NoError(t, err)
	require.NoError(t, a.Apply(c.Alerting, alertmanager.Group{}))
	eventually(t, func(c *assert.CollectT) { require.Empty(c, a.Pending()) })

	revoked.Store(true)
	eventually(t, func(c *assert.CollectT) { require.Equal(c, 1, testutil.CollectAndCount(newDiscoveryMetric(s))) })
	require.Len(t, current.Load(), 1, "the Alertmanager must be kept")
	revoked.Store(false)
	eventually(t, func(c *assert.CollectT) { require.Zero(c, testutil.CollectAndCount(newDiscoveryMetric(s))) })
}
