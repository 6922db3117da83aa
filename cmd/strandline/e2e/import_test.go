package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

const ownScrapes = `
global: {scrape_interval: 1s, scrape_timeout: 1s, external_labels: {site: here}}
rule_files: [rules.yml]
scrape_configs:
- job_name: prometheus
  scrape_protocols: [PrometheusProto]
  scrape_native_histograms: true
  static_configs: [{targets: [%q]}]
`

const ownRules = `
groups:
- name: own
  rules:
  - {record: requests, expr: 'sum by (handler) (rate(prometheus_http_requests_total[5s]))'}
  - {record: memory, expr: process_resident_memory_bytes}
`

// compareWith wants that compare finds nothing at a server with the same samples, and all that there is
// at an empty one.
func compareWith(t *testing.T, prometheus, at string) {
	t.Helper()
	s := serve(t, t.TempDir())
	args := []string{"compare", "--server", s.base, "--with", prometheus, "--time", at, "--range", "1m", "--step", "1s"}
	if out, err := run(t, args...); err == nil || !strings.Contains(out, "0 alike, 2 differ") || !strings.Contains(out, "missing  process_resident_memory_bytes{") {
		t.Errorf("with an empty server: %v\n%s", err, out)
	}
	if out, err := run(t, "import", "--server", s.base, "--from", prometheus); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if out, err := run(t, args...); err != nil || !strings.Contains(out, "2 alike, 0 differ") {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestImportPrometheus: what a real Prometheus has comes along, by remote read while it runs, from a
// snapshot, and from its folder once it has stopped.
func TestImportPrometheus(t *testing.T) {
	t.Parallel()
	prom, dir, addr := needPrometheus(t), t.TempDir(), freeAddr(t)
	config, data := filepath.Join(dir, "prometheus.yml"), filepath.Join(dir, "data")
	if err := errors.Join(os.WriteFile(config, fmt.Appendf(nil, ownScrapes, addr), 0o600), os.WriteFile(filepath.Join(dir, "rules.yml"), []byte(ownRules), 0o600)); err != nil {
		t.Fatal(err)
	}
	c := start(t, prom, "--config.file="+config, "--storage.tsdb.path="+data, "--web.listen-address="+addr, "--web.enable-admin-api")
	awaitReady(t, c, "http://"+addr+"/-/ready")
	var at string
	exprs := []string{`{__name__=~".+"}[10m]`, `histogram_sum(prometheus_http_request_duration_seconds)`, `histogram_quantile(0.9, prometheus_http_request_duration_seconds)`}
	ask := func(base, expr string) (m []struct {
		Metric map[string]string
		Value  []any
		Values [][]any
	}, err error) {
		return m, query(t.Context(), base, "query", url.Values{"query": {expr}, "time": {at}}, &m)
	}
	await(t, "5 scrapes", func() error {
		at = seconds(time.Now())
		m, err := ask("http://"+addr, `count_over_time(up[10m]) >= 5`)
		if err == nil && len(m) == 0 {
			err = errors.New("fewer")
		}
		return err
	})
	answers := func(base string) string {
		var all strings.Builder
		for _, expr := range exprs {
			m, err := ask(base, expr)
			if err != nil || len(m) == 0 {
				t.Fatalf("%s at %s: %d series, %v", expr, base, len(m), err)
			}
			lines := map[string]string{}
			for _, s := range m {
				delete(s.Metric, "site") // is added on the way
				lines[name(s.Metric)] = fmt.Sprint(s.Value, s.Values)
			}
			fmt.Fprintln(&all, lines) // sorted by key
		}
		return all.String()
	}
	want := answers("http://" + addr)
	check := func(what string, args ...string) {
		t.Helper()
		s := serve(t, t.TempDir())
		for range 2 { // to repeat it changes nothing
			if out, err := run(t, append([]string{"import", "--server", s.base}, args...)...); err != nil {
				t.Fatalf("%s: %v\n%s", what, err, out)
			}
		}
		if got := answers(s.base); got != want {
			t.Errorf("%s: the answers differ:\n%.2000s\nwant\n%.2000s", what, got, want)
		}
	}
	check("remote read", "--from", addr)
	compareWith(t, "http://"+addr, at)
	if out, err := run(t, "import", data); err == nil || !strings.Contains(out, "a running Prometheus has this folder") {
		t.Errorf("the folder of a running Prometheus: %v\n%s", err, out)
	}
	res, err := http.Post("http://"+addr+"/api/v1/admin/tsdb/snapshot", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	snapshots, err := filepath.Glob(filepath.Join(data, "snapshots", "*"))
	if err != nil || len(snapshots) != 1 {
		t.Fatal(snapshots, err)
	}
	check("a snapshot", snapshots[0])
	c.signal(syscall.SIGTERM)
	if err := c.awaitExit(t); err != nil {
		t.Fatal(err)
	}
	check("the folder", data)
}
