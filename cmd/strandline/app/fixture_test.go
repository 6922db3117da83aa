package app

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/wal/testport"
)

const (
	fixtureToken = "secret"
	fixtureRules = `groups:
- name: test
  interval: 1s
  rules:
  - {record: one, expr: vector(1)}
  - {alert: Always, expr: vector(1), labels: {severity: page}, annotations: {summary: test}}
`
	fixtureScrapeConfig = `scrape_configs:
- job_name: test
  scrape_interval: 1s
  static_configs: [{targets: [%q, dropped]}]
  relabel_configs: [{source_labels: [__address__], regex: dropped, action: drop}]
`
	fixtureConfig = `tokens: [{name: test, sha256: "%x", role: admin, max-requests: 100000, expires: 2999-01-01}]
slo: [{name: test, target: 99, good: good_total, total: all_total}]
`
)

// fixture is a running server on which every optional feature that has a route or a metric is enabled.
type fixture struct {
	t        *testing.T
	url      string
	receiver string // URL that accepts alerts, silences and webhooks
	registry *prometheus.Registry
}

// startFixture starts a fixture. extra has names and values of additional flags.
func startFixture(t *testing.T, extra ...string) *fixture {
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/metrics" {
			fmt.Fprint(w, "# HELP scraped Test.\nscraped 1\n")
		} else if r.Method == http.MethodGet {
			fmt.Fprint(w, `[{"id": "1", "status": {"state": "active"}, "matchers": [{"name": "a", "value": "b", "isEqual": true}]}]`)
		} else {
			fmt.Fprint(w, `{"silenceID": "1"}`)
		}
	}))
	t.Cleanup(receiver.Close)
	rules := filepath.Join(t.TempDir(), "rules.yml")
	require.NoError(t, os.WriteFile(rules, []byte(fixtureRules), 0o600))
	scrape := filepath.Join(t.TempDir(), "prometheus.yml")
	require.NoError(t, os.WriteFile(scrape, fmt.Appendf(nil, fixtureScrapeConfig, receiver.Listener.Addr()), 0o600))
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "metrics"))
	require.NoError(t, err)
	t.Cleanup(broker.Close)
	extra = append([]string{"self-alerts", "false"}, extra...)
	extra = append(extra, "kafka-brokers", broker.ListenAddrs()[0], "kafka-topics", "metrics=otlp")
	flags := testFlags(t.TempDir(), append(extra, "scrape-config", scrape, "rule-files", rules, "alertmanagers", receiver.URL, "webhook-allow", "127.0.0.1/32",
		"replica-label", "replica", "backup-dir", t.TempDir(), "backup-schedule", "0 0 1 1 *",
		"object-store-url", "s3://bucket", "object-store-endpoint", receiver.URL, "object-store-backup-keep", "1d")...)
	file := fmt.Appendf(nil, fixtureConfig, sha256.Sum256([]byte(fixtureToken)))
	c := Config{Log: t.Output(), Settings: func() (*config.Config, error) { return config.Load(file, flags) }}
	c.registry = prometheus.NewRegistry()
	addr, _ := runServer(t, c)
	return &fixture{t: t, url: "http://" + addr, receiver: receiver.URL, registry: c.registry}
}

// startClusterFixture starts a cluster of three nodes, of which the first is the fixture.
func startClusterFixture(t *testing.T) *fixture {
	peers := fmt.Sprintf("n1=%s,n2=%s,n3=%s", testport.Addr(t), testport.Addr(t), testport.Addr(t))
	for _, name := range []string{"n2", "n3"} {
		c := testConfig(t, t.TempDir(), "cluster-node", name, "cluster-peers", peers, "replica-label", "replica")
		t.Cleanup(wiring.Background(func(ctx context.Context) {
			if err := Run(ctx, c); err != nil {
				t.Logf("%s: %v", name, err)
			}
		}))
	}
	return startFixture(t, "cluster-node", "n1", "cluster-peers", peers)
}

// open sends a request as an administrator. The caller must close the response body.
func (f *fixture) open(method, target, body string) *http.Response {
	f.t.Helper()
	req, err := http.NewRequest(method, f.url+target, strings.NewReader(body))
	require.NoError(f.t, err)
	req.Header.Set("Authorization", "Bearer "+fixtureToken)
	req.Header.Set("X-Requested-With", "test") // required to sign in
	res, err := http.DefaultClient.Do(req)
	require.NoError(f.t, err)
	return res
}

// request is like open, but reads the response body.
func (f *fixture) request(method, target, body string) (*http.Response, string) {
	f.t.Helper()
	res := f.open(method, target, body)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	require.NoError(f.t, err)
	return res, string(text)
}

// await repeats a GET request until the response contains want.
func (f *fixture) await(target, want string) {
	f.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		_, text := f.request(http.MethodGet, target, "")
		if strings.Contains(text, want) {
			return
		}
		require.True(f.t, time.Now().Before(deadline), "%s does not contain %q: %.2000s", target, want, text)
	}
}
