package scraper

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/promconfig"
	"github.com/strandline-db/strandline/server/internal/redact"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
)

func TestMain(m *testing.M) {
	// The scrape and discovery managers do not close idle connections when they stop.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("net/http.(*persistConn).readLoop"), goleak.IgnoreAnyFunction("net/http.(*persistConn).writeLoop"),
		goleak.IgnoreAnyFunction("github.com/prometheus/prometheus/discovery/consul.(*Discovery).initialize")) // its pause cannot be canceled
}

type syncBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

func startScraper(t *testing.T, o Options, config string) (*Scraper, *recorder, *syncBuffer) {
	r, log := &recorder{}, &syncBuffer{}
	o.Appender = cmp.Or[ingest.Appender](o.Appender, r)
	o.Logger = slog.New(redact.Logs(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})))
	s := New(o)
	t.Cleanup(s.Close)
	c, err := load(t, promconfig.Sources{}, config)
	require.NoError(t, err)
	require.NoError(t, s.Apply(c))
	return s, r, log
}

func startExporter(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func eventually(t *testing.T, check func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, check, time.Minute, 10*time.Millisecond)
}

func TestCredentialsAreRedacted(t *testing.T) {
	var sent atomic.Value
	addr := startExporter(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/discovery" {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `[{"targets": [%q]}]`, r.Host)
			return
		}
		sent.Store(r.URL.RawQuery)
		panic(http.ErrAbortHandler) // the client's error then contains the URL
	})
	s, _, log := startScraper(t, Options{}, fmt.Sprintf(`
scrape_configs:
- job_name: a
  scrape_interval: 100ms
  basic_auth: {username: ann, password: hunter2}
  params: {token: [hunter2], target: ["https://ann:hunter2@site.invalid/"]}
  http_sd_configs: [{url: "http://ann:hunter2@%[1]s/discovery"}]
  static_configs: [{targets: [%[1]q], labels: {source: static, tags: "app=web,env=prod", dsn: "host=db password=hunter2", __tmp: "pwd=hunter2", __param_secret: hunter2}}]
  relabel_configs: [{target_label: __param_password, replacement: hunter2}]
`, addr))
	var targets *api.Targets
	eventually(t, func(c *assert.CollectT) {
		targets, _ = s.Targets(t.Context(), api.TargetQuery{Active: true})
		require.Len(c, targets.Active, 2)
		require.Contains(c, targets.Active[0].LastError, "token=xxxxx")
	})
	require.Equal(t, "app=web,env=prod", targets.Active[0].Labels.Get("tags"))
	require.Equal(t, "app=web,env=prod", targets.Active[0].DiscoveredLabels.Get("tags"))
	require.Contains(t, sent.Load(), "password=hunter2")
	config, err := s.PoolConfig("a")
	require.NoError(t, err)
	rules, err := s.RelabelRules("a")
	require.NoError(t, err)
	visible, err := json.Marshal([]any{targets, config, rules, log.String()})
	require.NoError(t, err)
	require.Contains(t, log.String(), "Scrape failed")
	require.NotContains(t, string(visible), "hunter2")
}

func TestDefaultLimits(t *testing.T) {
	addr := startExporter(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain")
		for i := 0; r.URL.Path == "/many" && i < 40_000; i++ {
			fmt.Fprintf(w, "m%d 1\n", i)
		}
		for r.URL.Path == "/endless" && r.Context().Err() == nil {
			fmt.Fprint(w, strings.Repeat("#\n", 1<<16))
			time.Sleep(time.Millisecond)
		}
	})
	s, r, _ := startScraper(t, Options{}, fmt.Sprintf(`
global: {scrape_interval: 500ms}
scrape_configs:
- {job_name: endless, metrics_path: /endless, static_configs: [{targets: [%[1]q]}]}
- {job_name: many, metrics_path: /many, static_configs: [{targets: [%[1]q]}]}
`, addr))
	eventually(t, func(c *assert.CollectT) {
		targets, _ := s.Targets(t.Context(), api.TargetQuery{Active: true})
		require.Len(c, targets.Active, 2)
		require.Equal(c, "body size limit exceeded; raise body_size_limit (1MiB) in the job or in global", targets.Active[0].LastError)
		require.Equal(c, "sample limit exceeded; raise sample_limit (32768) in the job or in global", targets.Active[1].LastError)
	})
	require.NotContains(t, r.take(), "m0")
}

// member is a node of a cluster whose leader the test sets. The leader has all targets.
type member struct {
	topology.Standalone
	topology.SoleLease
	name   string
	leader *atomic.Pointer[Scraper]
}

// optionsOf returns the options of a scraper on a member.
func optionsOf(name string, leader *atomic.Pointer[Scraper]) Options {
	return Options{Node: member{name: name, leader: leader}, ConfigWarnings: func() []string { return []string{"warning of " + name} }}
}

func (m member) Epoch() uint64 {
	if leader := m.leader.Load(); leader != nil && leader.o.Node.NodeName() == m.name {
		return 1
	}
	return 0
}

func (m member) NodeName() string                  { return m.name }
func (m member) Work(topology.Kind) topology.Lease { return m }
func (m member) LeadsMetadata() bool               { return m.Epoch() != 0 }
func (m member) Grant(uint64) uint64               { return m.Epoch() }
func (m member) Fence(uint64) (int64, bool)        { return 0, m.LeadsMetadata() }

func (m member) Confirm(context.Context, uint64, uint64) (bool, error) { return m.LeadsMetadata(), nil }

func (m member) AskMetadataLeader(ctx context.Context, path, query string) (int, []byte, error) {
	leader := m.leader.Load()
	if leader == nil {
		return 0, nil, model.ErrUnavailable
	}
	status, body := httpjson.NewCallMux(leader.Calls()).Serve(ctx, path, query)
	return status, body, nil
}

func TestLeadershipMovesAndReturns(t *testing.T) {
	addr := startExporter(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "# TYPE m gauge\nm 1\n") })
	config := fmt.Sprintf("scrape_configs: [{job_name: a, scrape_interval: 200ms, static_configs: [{targets: [%q]}]}]", addr)
	var leader atomic.Pointer[Scraper]
	n1, r1, _ := startScraper(t, optionsOf("n1", &leader), config)
	n2, r2, _ := startScraper(t, optionsOf("n2", &leader), config)
	n3, _, _ := startScraper(t, optionsOf("n3", &leader), "")
	_, err := n1.Targets(t.Context(), api.TargetQuery{})
	require.ErrorIs(t, err, model.ErrUnavailable)
	_, err = n3.Targets(t.Context(), api.TargetQuery{})
	require.NoError(t, err, "a node without jobs")

	recorders := map[*Scraper]*recorder{n1: r1, n2: r2}
	for _, next := range []*Scraper{n1, n2, n1} {
		require.NotContains(t, recorders[next].take(), "up stale")
		leader.Store(next)
		var written []string
		eventually(t, func(c *assert.CollectT) { // for longer than a removed target waits for its markers
			written = append(written, recorders[next].take()...)
			require.Greater(c, strings.Count(strings.Join(written, ","), "up"), 4)
			for _, s := range []*Scraper{n1, n2, n3} {
				targets, err := s.Targets(t.Context(), api.TargetQuery{Active: true})
				require.NoError(c, err)
				assert.True(t, len(targets.Active) > 0 || strings.Contains(strings.Join(targets.Warnings, ""), "Scraping is moving"), "an empty list needs a warning")
				require.Len(c, targets.Active, 1)
				require.Equal(c, next.o.Node.NodeName(), targets.Active[0].Node)
				require.Equal(c, s == next, s.term.Load() != nil)
			}
		})
		require.NotContains(t, written, "up stale")
	}
	for pattern, want := range map[string]int{"a|b": 1, "b": 0} {
		list, err := n2.TargetMetadata(t.Context(), api.TargetMetadataQuery{Limit: 9, Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "job", pattern)}})
		require.NoError(t, err)
		require.Len(t, list, want)
	}

	leader.Store(n3)
	n1.Close()
	require.NotContains(t, slices.Concat(r1.take(), r2.take()), "up stale")
}

func TestListingsAreCharged(t *testing.T) {
	addr := startExporter(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "# TYPE m gauge\nm 1\n") })
	config := fmt.Sprintf(`scrape_configs: [{job_name: a, scrape_interval: 200ms, static_configs: [{targets: [%q, dropped], labels: {long: %s}}],
  relabel_configs: [{source_labels: [__address__], regex: dropped, action: drop}]}]`, addr, strings.Repeat("x", 300_000))
	var leader atomic.Pointer[Scraper]
	memory := budget.New(budget.Options{Bytes: 8 << 20, Wait: time.Millisecond})
	o := optionsOf("n1", &leader)
	o.Budget = memory
	n1, _, _ := startScraper(t, o, config)
	n2, _, _ := startScraper(t, optionsOf("n2", &leader), config)
	leader.Store(n1)
	eventually(t, func(c *assert.CollectT) {
		list, _ := n2.TargetMetadata(t.Context(), api.TargetMetadataQuery{Limit: 1})
		require.Len(c, list, 1)
	})
	for _, s := range []*Scraper{n1, n2} {
		ctx, read := budget.New(budget.Options{Bytes: 200_000}).Hold(t.Context(), budget.Request{})
		for _, q := range []api.TargetQuery{{Active: true}, {Dropped: true}} {
			_, err := s.Targets(ctx, q)
			require.ErrorIs(t, err, model.ErrLimit)
		}
		_, err := s.TargetMetadata(ctx, api.TargetMetadataQuery{Limit: 1})
		require.ErrorIs(t, err, model.ErrLimit)
		read.Close()
	}

	for _, class := range []budget.Class{budget.Client, budget.Rule} {
		_, read := memory.Hold(t.Context(), budget.Request{Class: class})
		defer read.Close()
		require.NoError(t, read.Reserve(15<<18))
	}
	_, err := n2.Targets(t.Context(), api.TargetQuery{Active: true})
	require.ErrorIs(t, err, model.ErrOverloaded, "the leader has no memory")
}

func TestConcurrentListingsAreShared(t *testing.T) {
	for first, want := range map[error]int32{nil: 1, context.Canceled: 10} {
		synctest.Test(t, func(t *testing.T) {
			var calls, failures atomic.Int32
			var wg sync.WaitGroup
			s := &Scraper{o: Options{Node: topology.Standalone{}}}
			for range 10 {
				wg.Go(func() {
					if _, err := onLeader(t.Context(), s, httpjson.Call[int, int]{}, 0, func(context.Context, int) (int, error) {
						if time.Sleep(time.Second); calls.Add(1) == 1 {
							return 0, first
						}
						return 0, nil
					}); err != nil {
						failures.Add(1)
					}
				})
			}
			wg.Wait()
			require.Equal(t, want, calls.Load())
			require.LessOrEqual(t, failures.Load(), int32(1))
		})
	}
}

func TestTargetsIncludeConfigWarnings(t *testing.T) {
	var leader atomic.Pointer[Scraper]
	n1, _, _ := startScraper(t, optionsOf("n1", &leader), "")
	n2, _, _ := startScraper(t, optionsOf("n2", &leader), "")
	leader.Store(n1)
	targets, err := n2.Targets(t.Context(), api.TargetQuery{})
	require.NoError(t, err)
	require.Equal(t, []string{"warning of n2"}, targets.Warnings)
}

func TestDiscoveryFailuresAreReported(t *testing.T) {
	path := filepath.Join(t.TempDir(), "targets.json")
	require.NoError(t, os.WriteFile(path, []byte("{"), 0o600))
	addr := startExporter(t, func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, path) })
	s, _, _ := startScraper(t, Options{}, fmt.Sprintf(`scrape_configs:
- {job_name: a, file_sd_configs: [{files: [%q]}]}
- {job_name: b, http_sd_configs: [{url: "http://%s/", refresh_interval: 200ms}]}`, path, addr))
	eventually(t, func(c *assert.CollectT) {
		list := s.DiscoveryFailures()
		require.Len(c, list, 2)
		require.Regexp(c, `file_sd_configs of job "a" failed.*targets.json: unexpected end of JSON`, list[0].Text)
		require.Regexp(c, `http_sd_configs of job "b" failed.*: unexpected end of JSON`, list[1].Text)
	})
	require.Empty(t, s.targets.Failures(time.Now().Add(time.Hour)), "errors expire unless they are repeated")
	eventually(t, func(c *assert.CollectT) {
		// Prometheus starts to watch the file only after it has logged the error, so it can miss the first change.
		require.NoError(c, os.WriteFile(path+".new", []byte(`[{"targets": []}]`), 0o600))
		require.NoError(c, os.Rename(path+".new", path))
		require.Empty(c, s.DiscoveryFailures())
	})
}

func TestConsulFailuresAreReported(t *testing.T) {
	addr := startExporter(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	s, _, _ := startScraper(t, Options{}, fmt.Sprintf("scrape_configs: [{job_name: a, consul_sd_configs: [{server: %q}]}]", addr))
	eventually(t, func(c *assert.CollectT) {
		require.Regexp(c, `consul_sd_configs of job "a" failed.*403`, fmt.Sprint(s.DiscoveryFailures()))
	})
}

func TestDiscoveryClientsAreChecked(t *testing.T) {
	for _, sd := range []string{"consul_sd_configs: [{", "docker_sd_configs: [{host: 'https://a', ", "dockerswarm_sd_configs: [{host: 'https://a', role: nodes, "} {
		_, err := load(t, promconfig.Sources{}, "scrape_configs: [{job_name: a, "+sd+"tls_config: {ca_file: missing.pem}}]}]")
		require.ErrorContains(t, err, "missing.pem", sd)
	}
}

func FuzzServeForwarded(f *testing.F) {
	f.Add(`{"Pool": "a", "Active": true}`)
	f.Add(`{"Matchers": [null, {"Type": 9}, {"Type": 2, "Name": "a", "Value": "("}], "Limit": 1}`)
	f.Add(`{"Matchers": [{"Type": 9}], "Limit": 1}`)
	mux := httpjson.NewCallMux(New(Options{}).Calls())
	f.Fuzz(func(t *testing.T, query string) {
		for _, path := range []string{callTargets.Path, callMetadata.Path, callLocalTargets.Path, callLocalMetadata.Path} {
			mux.Serve(t.Context(), path, query)
		}
	})
}
