package app

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/server/config"
)

// embeddedConfig is like testConfig, without the listen setting.
func embeddedConfig(t *testing.T, dir string, extra ...string) Config {
	flags := map[string]string{"data": dir, "shards": "2", "self-scrape-interval": "50ms"}
	for i := 0; i < len(extra); i += 2 {
		flags[extra[i]] = extra[i+1]
	}
	return Config{Log: t.Output(), Settings: func() (*config.Config, error) { return config.Load(nil, flags) }}
}

func startEmbedded(t *testing.T, c Config) *Server {
	t.Helper()
	s, err := Start(t.Context(), c)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// awaitValues waits until a query returns the given values.
func awaitValues(t *testing.T, s *Server, expr string, want ...float64) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		res, err := s.Query().Instant(t.Context(), expr, time.Now(), query.QueryOptions{})
		require.NoError(c, err)
		defer res.Close()
		var got []float64
		for _, sample := range res.Value.(promql.Vector) {
			got = append(got, sample.F)
		}
		require.Equal(c, want, got)
	}, time.Minute, 20*time.Millisecond, expr)
}

// serveRequest calls a handler. header has names and values.
func serveRequest(h http.Handler, method, target, body string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestServersInOneProcessAreIndependent(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	c := embeddedConfig(t, t.TempDir())
	addr := "unset"
	c.OnReady = func(ready string) { addr = ready }
	first, err := Start(ctx, c)
	require.NoError(t, err)
	cancel() // ends only the startup
	require.Empty(t, addr)
	second := startEmbedded(t, embeddedConfig(t, t.TempDir()))
	_, err = Start(t.Context(), c)
	require.Error(t, err, "the data directory is locked")

	for value, s := range []*Server{first, second} {
		require.NoError(t, s.DB().Write(t.Context(), labels.FromStrings("__name__", "m"), time.Now().Add(-time.Minute), float64(value)))
	}
	awaitValues(t, first, "m", 0)
	handler := first.Handler("")
	require.NoError(t, first.Close())
	require.NoError(t, first.Close())
	require.Equal(t, http.StatusServiceUnavailable, serveRequest(handler, "GET", "/-/healthy", "").Code)
	awaitValues(t, startEmbedded(t, c), "m", 0)

	results, err := second.Live().Follow(t.Context(), live.Request{Query: "m", Step: 100 * time.Millisecond})
	require.NoError(t, err)
	defer results.Close()
	next, err := results.Next(t.Context())
	require.NoError(t, err)
	require.Equal(t, 1.0, next.Vector[0].F)
	require.Equal(t, http.StatusOK, serveRequest(second.Handler("/"), "POST", "/-/quit", "").Code)
	require.NoError(t, second.Wait())
}

func TestCanceledStartReleasesTheListener(t *testing.T) {
	c := embeddedConfig(t, t.TempDir(), "cluster-node", "n1", "cluster-peers", "n1=127.0.0.1:0,n2="+unresponsiveAddr(t)+",n3="+unresponsiveAddr(t))
	_, err := Start(t.Context(), c)
	require.ErrorIs(t, err, errClusterWithoutListener)

	c.Listener, err = net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = Start(ctx, c)
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, c.Listener.Close(), net.ErrClosed)
}

type failingCollector struct{}

func (failingCollector) Describe(chan<- *prometheus.Desc) {}

func (failingCollector) Collect(out chan<- prometheus.Metric) {
	out <- prometheus.NewInvalidMetric(prometheus.NewDesc("broken", "", nil, nil), errors.New("broken collector"))
}

func TestGathererIsStored(t *testing.T) {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), failingCollector{})
	promauto.With(reg).NewGauge(prometheus.GaugeOpts{Name: "process_queue_length"}).Set(3)
	jobs := promauto.With(reg).NewCounterVec(prometheus.CounterOpts{Name: "jobs_total", Help: "Finished jobs."}, []string{"job", "node"})
	jobs.WithLabelValues("mail", "a").Add(1)
	jobs.WithLabelValues("mail", "b").Add(2)
	latency := promauto.With(reg).NewHistogramVec(prometheus.HistogramOpts{Name: "latency_seconds", NativeHistogramBucketFactor: 1.1}, []string{"route"})
	latency.WithLabelValues("ends").Observe(1)
	latency.WithLabelValues("ends during the restart").Observe(2)
	latency.WithLabelValues("unused")
	c := embeddedConfig(t, t.TempDir())
	c.Gatherer = reg
	c.Log = io.Discard
	s := startEmbedded(t, c)

	awaitValues(t, s, `sort(jobs_total{job="app", instance="embedded", exported_job="mail", node=~"a|b"})`, 1, 2)
	awaitValues(t, s, `process_queue_length`, 3)
	awaitValues(t, s, `count(go_goroutines)`, 1)
	awaitValues(t, s, `count(go_goroutines{job="strandline"})`, 1)
	awaitValues(t, s, `sort(histogram_sum(latency_seconds))`, 0, 1, 2)
	awaitValues(t, s, `latency_seconds_bucket`)
	require.Contains(t, serveRequest(s.Handler(""), "GET", "/api/v1/metadata?metric=jobs_total", "").Body.String(), "Finished jobs.")

	latency.DeleteLabelValues("ends")
	awaitValues(t, s, `sort(histogram_sum(latency_seconds))`, 0, 2)
	jobs.WithLabelValues("mail", "a").Add(10)
	require.NoError(t, s.Close())
	latency.DeleteLabelValues("ends during the restart")
	jobs.DeleteLabelValues("mail", "a")
	s = startEmbedded(t, c)
	awaitValues(t, s, `histogram_sum(latency_seconds)`, 0)
	awaitValues(t, s, `jobs_total`, 2)
	awaitValues(t, s, `max_over_time(jobs_total{node="a"}[1h])`, 11) // Close has gathered a last time.
}

const testDashboard = "title: %s\nrows: [{panels: [{title: Up, type: graph, queries: [{expr: up}]}]}]\n"

func dashboardFile(title string) string { return strings.Replace(testDashboard, "%s", title, 1) }

func TestFilesSupplyRulesAndDashboards(t *testing.T) {
	ruleFile := filepath.Join(t.TempDir(), "rules.yml")
	require.NoError(t, os.WriteFile(ruleFile, []byte("groups: [{name: test, interval: 100ms, rules: [{record: two, expr: vector(2)}]}]"), 0o600))
	c := embeddedConfig(t, t.TempDir(), "rule-files", ruleFile)
	c.Files = fstest.MapFS{
		"rules/team/a.yaml":   {Data: []byte(fixtureRules)},
		"rules/README":        {Data: []byte("not a rule file")},
		"dashboards/shop.yml": {Data: []byte(dashboardFile("Shop"))},
		"dashboards/go.yml":   {Data: []byte(dashboardFile("Replaced"))},
	}
	s := startEmbedded(t, c)
	h := s.Handler("")
	require.Equal(t, http.StatusOK, serveRequest(h, "POST", "/-/reload", "").Code)
	awaitValues(t, s, `one + two + on () ALERTS{alertname="Always"}`, 4)
	list := serveRequest(h, "GET", "/api/v1/dashboards", "").Body.String()
	require.Contains(t, list, `"Shop"`)
	require.Contains(t, list, `"Replaced"`)
	require.NotContains(t, list, "Go process")

	for name, want := range map[string]string{"rules/bad.yml": "rules/bad.yml", "dashboards/bad.yml": "bad.yml", "web/rules/a.yml": "fs.Sub"} {
		c := embeddedConfig(t, t.TempDir())
		c.Files = fstest.MapFS{name: {Data: []byte("unknown: key")}}
		_, err := Start(t.Context(), c)
		require.ErrorContains(t, err, want)
	}
}

func TestStartRejectsUnknownFlags(t *testing.T) {
	_, err := Start(t.Context(), embeddedConfig(t, t.TempDir(), "retention-time", "5y", "tokens", "only in the file"))
	require.ErrorContains(t, err, `["retention-time" "tokens"]`)
}

func TestHandlerBelowPrefix(t *testing.T) {
	audit := filepath.Join(t.TempDir(), "audit.log")
	s := startEmbedded(t, embeddedConfig(t, t.TempDir(), "hosts", "example.com", "audit-log", audit, "max-body-bytes", "1MiB", "webhook-allow", "127.0.0.1/32"))
	const group = "{name: g, rules: [{record: r, expr: up}]}"
	for _, prefix := range []string{"/metrics/ui", "/api/v1", "/a%20b"} {
		unescaped, err := url.PathUnescape(prefix)
		require.NoError(t, err)
		h := s.Handler(unescaped + "/")
		for _, c := range []struct {
			method, path, body, origin string
			status                     int
			location                   string
		}{
			{method: "GET", path: "/", status: 200},
			{method: "GET", path: "?a=b", status: 302, location: "./" + filepath.Base(prefix) + "/?a=b"},
			{method: "GET", path: "x/", status: 404},
			{method: "GET", path: "/d/shop", status: 302, location: "../dashboards?id=shop"},
			{method: "GET", path: "/api/v1/query?query=up" + strings.Repeat("+", 50_000), status: 200},
			{method: "POST", path: "/config/v1/rules/a%20b", body: group, origin: "https://example.com", status: 202},
			{method: "POST", path: "/config/v1/rules/a", body: group, origin: "https://other.example", status: 403},
			{method: "POST", path: "/api/v1/write", body: strings.Repeat("x", 4<<20), status: 413},
			{method: "POST", path: "/api/v1/alerts/subscribe", status: 201, location: prefix + "/api/v1/alerts/subscribe/",
				body: `{"query": "absent_metric", "comparison": "gt", "threshold": 1, "notification_method": "webhook", "url": "http://127.0.0.1:1/"}`},
		} {
			w := serveRequest(h, c.method, prefix+c.path, c.body, "Origin", c.origin, "Authorization", "Bearer of the host")
			require.Equal(t, c.status, w.Code, "%.60s: %.300s", prefix+c.path, w.Body)
			require.True(t, strings.HasPrefix(w.Header().Get("Location"), c.location), w.Header())
		}
		require.Equal(t, http.StatusMisdirectedRequest, serveRequest(h, "GET", "http://other.example"+prefix+"/", "").Code)
	}
	logged, err := os.ReadFile(audit)
	require.NoError(t, err)
	require.Contains(t, string(logged), `"remote":"192.0.2.1:1234"`, "the address that httptest gives each request")
}

func TestHandlerKeepsHeadersThatConnectionNames(t *testing.T) {
	s := startEmbedded(t, embeddedConfig(t, t.TempDir(), "tenant-label", "tenant"))
	for _, tenant := range []string{"own", "other"} {
		require.NoError(t, s.DB().Write(t.Context(), labels.FromStrings("__name__", "m", "tenant", tenant), time.Now().Add(-time.Minute), 1))
	}
	w := serveRequest(s.Handler(""), "GET", "/api/v1/query?query=count(m)*100", "", "X-Scope-OrgID", "own", "Connection", "close, X-Scope-OrgID")
	require.Contains(t, w.Body.String(), `"100"`)
}

func TestOnlyEmbeddedServerCanBeShortLived(t *testing.T) {
	cfg, err := config.Load(nil, nil)
	require.NoError(t, err)
	for _, embedded := range []bool{false, true} {
		host := Config{Log: io.Discard, embedded: embedded}
		host.ensureDefaults()
		require.Equal(t, !embedded, engineOptions(newEnvironment(&settings{Config: cfg}, host)).LongRunning)
	}
}

func TestProgramCanChangeMinFreeBytes(t *testing.T) {
	cfg, err := config.Load(nil, nil)
	require.NoError(t, err)
	minFreeBytes := func() int64 {
		host := Config{Log: io.Discard}
		host.ensureDefaults()
		return engineOptions(newEnvironment(&settings{Config: cfg}, host)).MinFreeBytes
	}
	require.Zero(t, minFreeBytes(), "the engine chooses the default")

	cfg.MinFreeBytes = 1 << 30
	require.EqualValues(t, 1<<30, minFreeBytes())
}

func TestHandlerStreams(t *testing.T) {
	s := startEmbedded(t, embeddedConfig(t, t.TempDir()))
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// This is an http.Server.WriteTimeout that has expired.
		if r.URL.Path == "/ui/api/v1/live/sse" {
			w = expiringWriter{w, new(true)}
		}
		s.Handler("/ui").ServeHTTP(w, r)
	}))
	defer host.Close()

	socket, _, err := websocket.DefaultDialer.Dial("ws://"+host.Listener.Addr().String()+"/ui/api/v1/live", http.Header{"Origin": {host.URL}})
	require.NoError(t, err)
	require.NoError(t, socket.WriteJSON(map[string]string{"op": "subscribe", "id": "a", "query": "vector(6*7)", "step": "100ms"}))
	for message := []byte{}; !strings.Contains(string(message), `"42"`); {
		_, message, err = socket.ReadMessage()
		require.NoError(t, err)
	}

	res, err := host.Client().Get(host.URL + "/ui/api/v1/live/sse?query=vector(6*7)&step=100ms")
	require.NoError(t, err)
	for events := bufio.NewScanner(res.Body); !strings.Contains(events.Text(), `"42"`); {
		require.True(t, events.Scan(), events.Err())
	}

	awaitValues(t, s, "sum(strandline_live_connections)", 2)
	require.NoError(t, socket.Close())
	require.NoError(t, res.Body.Close())
	awaitValues(t, s, "sum(strandline_live_connections)", 0)
}

// expiringWriter fails until its write deadline is replaced.
type expiringWriter struct {
	http.ResponseWriter
	expired *bool
}

func (w expiringWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w expiringWriter) SetWriteDeadline(time.Time) error {
	*w.expired = false
	return nil
}

func (w expiringWriter) Write(b []byte) (int, error) {
	if *w.expired {
		return 0, os.ErrDeadlineExceeded
	}
	return w.ResponseWriter.Write(b)
}

// Queries detect a disconnection in the same way as a delta profile, which can wait without using the CPU.
func TestHandlerCancelsRequestOfDisconnectedClient(t *testing.T) {
	h := startEmbedded(t, embeddedConfig(t, t.TempDir())).Handler("")
	running := func() bool {
		return strings.Contains(serveRequest(h, "GET", "/debug/pprof/goroutine?debug=1", "").Body.String(), "profiling.writeDelta")
	}
	disconnect := wiring.Background(func(ctx context.Context) {
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/debug/pprof/mutex?seconds=3600", nil))
	})
	defer disconnect()
	require.Eventually(t, running, time.Minute, 20*time.Millisecond)
	disconnect()
	require.Eventually(t, func() bool { return !running() }, time.Minute, 100*time.Millisecond)
}
