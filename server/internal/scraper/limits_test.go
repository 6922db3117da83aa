package scraper

import (
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/scrapeloop"
)

// awaitTargets waits until each job's target has a last error that contains the given text, or is up if that is empty.
func awaitTargets(t *testing.T, s *Scraper, want map[string]string) {
	t.Helper()
	eventually(t, func(c *assert.CollectT) {
		targets, err := s.Targets(t.Context(), api.TargetQuery{Active: true})
		require.NoError(c, err)
		require.Len(c, targets.Active, len(want))
		for _, target := range targets.Active {
			cause := want[target.ScrapePool]
			require.Contains(c, target.LastError, cause, target.ScrapePool)
			require.Equal(c, cause == "", target.Health == "up", "%s: %s", target.ScrapePool, target.LastError)
		}
	})
}

// TestHTTPSettings checks that the job's HTTP settings reach the target, and its errors the API.
func TestHTTPSettings(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		switch {
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/metrics", http.StatusFound)
		case r.URL.Path == "/token":
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, `{"access_token": "t"}`)
		case r.URL.Path == "/oauth" && r.Header.Get("Authorization") == "Bearer t", r.URL.Path == "/h2" && r.ProtoMajor == 2,
			r.URL.Path == "/h1" && r.ProtoMajor == 1, r.RequestURI == "http://behind.invalid/metrics":
			_, _ = io.WriteString(w, "a 1\n")
		case r.URL.Path == "/zstd":
			w.Header().Set("Content-Encoding", "zstd")
		case r.URL.Path == "/slow":
			<-r.Context().Done()
		case r.URL.Path == "/stalled":
			_, _ = io.WriteString(w, "a 1\n")
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		case r.URL.Path == "/large":
			_, _ = io.WriteString(w, strings.Repeat("a 1\n", 1<<18))
		case password != "secret" || r.URL.RawQuery != "" || r.UserAgent() != "agent":
			w.WriteHeader(http.StatusForbidden)
		default:
			_, _ = io.WriteString(w, "a 1\n")
		}
	})
	plain, secure, local := startExporter(t, handler), httptest.NewUnstartedServer(handler), httptest.NewUnstartedServer(handler)
	secure.EnableHTTP2 = true
	secure.StartTLS()
	t.Cleanup(secure.Close)
	require.NoError(t, local.Listener.Close())
	socket := filepath.Join(t.TempDir(), "s")
	var err error
	local.Listener, err = net.Listen("unix", socket)
	require.NoError(t, err)
	local.Start()
	t.Cleanup(local.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	s, _, _ := startScraper(t, Options{UserAgent: "agent"}, fmt.Sprintf(`
global: {scrape_interval: 3s}
scrape_configs:
- {job_name: "plain ü", basic_auth: &auth {password: secret}, static_configs: &plain [{targets: [%[1]q]}]}
- {job_name: forbidden, static_configs: *plain}
- {job_name: moved, metrics_path: /moved, basic_auth: *auth, static_configs: *plain}
- {job_name: unfollowed, metrics_path: /moved, follow_redirects: false, static_configs: *plain}
- {job_name: slow, metrics_path: /slow, scrape_timeout: 100ms, static_configs: *plain}
- {job_name: large, metrics_path: /large, static_configs: *plain}
- {job_name: secure, scheme: https, basic_auth: *auth, tls_config: {ca: %[3]q}, static_configs: [{targets: [%[2]q]}]}
- {job_name: h2, scheme: https, metrics_path: /h2, tls_config: {ca: %[3]q}, static_configs: [{targets: [%[2]q]}]}
- {job_name: slow2, scheme: https, metrics_path: /slow, scrape_timeout: 1s, tls_config: {ca: %[3]q}, static_configs: [{targets: [%[2]q]}]}
- {job_name: stalled2, scheme: https, metrics_path: /stalled, scrape_timeout: 1s, tls_config: {ca: %[3]q}, static_configs: [{targets: [%[2]q]}]}
- {job_name: h1, scheme: https, metrics_path: /h1, enable_http2: false, tls_config: {ca: %[3]q}, static_configs: [{targets: [%[2]q]}]}
- {job_name: oauth, metrics_path: /oauth, oauth2: {client_id: a, token_url: "http://%[1]s/token"}, static_configs: *plain}
- {job_name: proxied, proxy_url: "http://%[1]s", static_configs: [{targets: [behind.invalid]}]}
- {job_name: zstd, metrics_path: /zstd, static_configs: *plain}
- {job_name: nhcb, basic_auth: *auth, static_configs: [{targets: [%[1]q], labels: {__convert_classic_histograms_to_nhcb__: "1"}}]}
- {job_name: untrusted, scheme: https, basic_auth: *auth, static_configs: [{targets: [%[2]q]}]}
- {job_name: socket, basic_auth: *auth, static_configs: [{targets: [%[2]q], labels: {__unix_socket__: %[4]q}}]}
`, plain, secure.Listener.Addr(), ca, socket))
	awaitTargets(t, s, map[string]string{"plain ü": "", "moved": "", "secure": "", "socket": "", "forbidden": "status 403 Forbidden",
		"unfollowed": "status 302 Found", "slow": "deadline exceeded", "large": "body size limit exceeded; raise body_size_limit (1MiB)", "untrusted": "unknown authority",
		"h2": "", "h1": "", "oauth": "", "proxied": "", "zstd": "zstd", "nhcb": "", "slow2": "deadline exceeded", "stalled2": "deadline exceeded"})
	for _, job := range []string{"plain ü", "proxied", "socket"} {
		target := s.loops.Active()[job][0]
		eventually(t, func(c *assert.CollectT) { // a scrape that times out has no charge
			s.memory.retain(s.loops.Active(), 0)
			s.memory.mu.Lock()
			defer s.memory.mu.Unlock()
			require.Positive(c, s.memory.charges[keyOf(target)], job)
		})
	}
}

func TestConversionOfOneTargetIsChecked(t *testing.T) {
	addr := startExporter(t, func(w http.ResponseWriter, _ *http.Request) {
		for i := 60_000; i > 0; i-- {
			fmt.Fprintf(w, "h_bucket{le=\"%d\"} 1\n", i)
		}
	})
	s, _, _ := startScraper(t, Options{}, fmt.Sprintf(`
scrape_configs:
- job_name: a
  scrape_interval: 2s
  body_size_limit: 32MB
  static_configs: [{targets: [%q], labels: {__convert_classic_histograms_to_nhcb__: "true"}}]
`, addr))
	awaitTargets(t, s, map[string]string{"a": "expands to more than"})
}

func TestMemoryLimit(t *testing.T) {
	exposition := func(series int, value string) (text []byte) {
		for i := range series {
			text = fmt.Appendf(text, "a%d{b=%q} 1\n", i, value)
		}
		return text
	}
	bodies := map[string][]byte{"/metrics": exposition(100, strings.Repeat("x", 1000)), "/many": exposition(25_000, "")}
	addr := startExporter(t, func(w http.ResponseWriter, r *http.Request) { _, _ = w.Write(bodies[r.URL.Path]) })
	s, _, _ := startScraper(t, Options{MemoryBytes: 3 << 20}, fmt.Sprintf(`
global: {scrape_interval: 2s}
scrape_configs:
- {job_name: ordinary, static_configs: &all [{targets: [%q]}]}
- {job_name: many, metrics_path: /many, static_configs: *all, metric_relabel_configs: [{action: drop}]}
- job_name: multiplied
  static_configs: *all
  metric_relabel_configs:
  - {action: labelmap, regex: (b.*), replacement: "${1}1"}
  - {action: labelmap, regex: (b.*), replacement: "${1}2"}
  - {action: labelmap, regex: (b.*), replacement: "${1}3"}
`, addr))
	awaitTargets(t, s, map[string]string{"ordinary": "", "many": "scrape memory limit exceeded: the response", "multiplied": "after relabeling"})
}

// The cluster can only move other targets away if it knows how large the rejected one is.
func TestRejectedTargetHasACost(t *testing.T) {
	const series = 5000
	addr := startExporter(t, func(w http.ResponseWriter, _ *http.Request) {
		for i := range series {
			fmt.Fprintf(w, "a{b=\"%0*d\"} 1\n", typicalSampleBytes-len("a{b=\"\"} 1\n"), i)
		}
	})
	s, _, _ := startScraper(t, Options{MemoryBytes: 40 << 20}, fmt.Sprintf(
		"scrape_configs: [{job_name: j, scrape_interval: 1s, body_size_limit: 32MB, static_configs: [{targets: [%q]}]}]", addr))
	s.memory.mu.Lock()
	s.memory.used += s.memory.limit - 100<<10 // only the start of the response fits
	s.memory.mu.Unlock()
	awaitTargets(t, s, map[string]string{"j": "other targets use"})
	eventually(t, func(c *assert.CollectT) {
		require.Equal(c, []float64{scrapeOverhead + series}, slices.Collect(maps.Values(s.term.Load().costs())))
	})
	require.Greater(t, s.memory.usedRatio(), 1.0)
}

func TestMemoryBudget(t *testing.T) {
	m := newMemoryBudget(200 << 20)
	b := newTarget("b", "__scheme__", "http", "__address__", "b")
	set := func(host string, mib int64) error {
		return m.reserve(targetKey{job: "j", url: "http://" + host}, mib<<20)
	}
	require.NoError(t, set("a", 40))
	require.NoError(t, set("b", 30))
	require.NoError(t, set("e", 35))
	require.InDelta(t, 1, m.usedRatio(), 0.001)
	require.Error(t, set("c", 2), "the rest is for small targets")
	require.NoError(t, set("c", 1))
	require.NoError(t, set("b", 30), "a target keeps its memory")
	m.retain(map[string][]*scrapeloop.Target{"j": {b}}, 0)
	require.ErrorContains(t, set("d", 41), "maximum per target")
	require.EqualValues(t, 30<<20, m.startWrite(30<<20))
	require.False(t, m.writes.TryAcquire(11<<20), "large scrapes are written one after another")
	require.NoError(t, set("d", 40), "only b is retained")
}

func TestLimitTargetBytes(t *testing.T) {
	s := New(Options{MemoryBytes: 200 << 20})
	set := func(host string, mib int64) error {
		return s.memory.reserve(targetKey{job: "job", url: "http://" + host}, mib<<20)
	}
	require.NoError(t, set("a", 40))
	s.LimitTargetBytes(30 << 20)
	require.NoError(t, set("a", 40), "a target keeps its memory")
	require.ErrorContains(t, set("b", 10), "series use the rest")
	s.LimitTargetBytes(1 << 30)
	require.NoError(t, set("b", 40))
	require.ErrorContains(t, set("c", 40), "raise scrape-memory-bytes")
	require.EqualValues(t, 80<<20, s.TargetBytes())
}

func TestTargetsWithTheSameURLAreChargedSeparately(t *testing.T) {
	addr := startExporter(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "a 1") })
	s, _, _ := startScraper(t, Options{}, fmt.Sprintf(`
global: {scrape_interval: 1s}
scrape_configs:
- {job_name: a, static_configs: [{targets: [%[1]q], labels: {copy: a}}, {targets: [%[1]q], labels: {copy: b}}]}
`, addr))
	eventually(t, func(c *assert.CollectT) {
		s.memory.mu.Lock()
		defer s.memory.mu.Unlock()
		require.Len(c, s.memory.charges, 2)
	})
}
