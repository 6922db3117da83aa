package app

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/server/config"
)

const alwaysFiring = "groups: [{name: %s, rules: [{alert: Always, expr: vector(1)}]}]"

func TestConfigFileAndSettingsAreCombined(t *testing.T) {
	t.Setenv("TEST_REGION", "eu")
	load := func(more string) *settings {
		return loadWithFiles(t, "config.file: DIR/prometheus.yml\n"+more, "a.yml", fmt.Sprintf(alwaysFiring, "a"), "b.yml", fmt.Sprintf(alwaysFiring, "b"), "prometheus.yml", `
global:
  evaluation_interval: 7s
  rule_query_offset: 3s
  external_labels: {region: "${TEST_REGION}-1", list: "a,$$b", unset: $TEST_UNSET}
rule_files: [a.yml, missing.yml]
remote_read: [{url: "http://u:hunter2@example.invalid"}]
`)
	}
	s := load("")
	require.Len(t, s.groups, 1)
	require.Equal(t, []time.Duration{7 * time.Second, 3 * time.Second}, []time.Duration{s.groups[0].Interval, s.groups[0].Offset})
	inEffect := loadWithFiles(t, "").InForce(s.Config)
	require.Equal(t, map[string]string{"region": "eu-1", "list": "a,$b"}, inEffect.ExternalLabels.Map())
	require.Equal(t, 7*time.Second, inEffect.RuleInterval)
	require.Contains(t, inEffect.YAML(), "rule-interval: '7s'")
	require.Regexp(t, `^.*remote_read is not supported.*\n.*TEST_UNSET is not set\n.*no file matches ".*missing.yml"$`, strings.Join(inEffect.Warnings(), "\n"))

	s = load("rule-interval: 1m\nrule-query-offset: 3s\nexternal-labels: region=us,zone=a\nrule-files: [DIR/a.yml, DIR/b.yml]")
	require.Len(t, s.groups, 2)
	require.Equal(t, time.Minute, s.groups[0].Interval, "a setting takes precedence even if it has its default value")
	require.Equal(t, map[string]string{"region": "us", "zone": "a", "list": "a,$b"}, s.ExternalLabels.Map())
	require.Regexp(t, `^.*evaluation_interval is ignored because the rule-interval setting.*\n.*external_labels.region is ignored.*$`, strings.Join(s.Ignored()[3:], "\n"))

	_, err := config.Load([]byte("config.file: a\nscrape-config: b"), nil)
	require.ErrorContains(t, err, "set only one")
}

func TestSectionsThatRequireASetting(t *testing.T) {
	const receiver = "remote_write: [{url: 'http://example.invalid/write'}]"
	for _, c := range []struct{ file, settings, wantErr string }{
		{receiver, "", "set --remote-write to send samples to its receivers, or --remote-write=false"},
		{receiver, "remote-write: true", ""},
		{receiver, "remote-write: false", ""},
		{receiver, "isolated: true", ""},
		{"remote_write: {url: 'http://example.invalid/write'}", "", "--remote-write=false"},
		{"remote_write: []", "", ""},
		{"remote_write:", "", ""},
		{"storage: {tsdb: {retention: {time: 5y}}}", "", "set --retention=5y"},
		{"storage: {tsdb: {retention: {time: 5y}}}", "retention: 395d", ""},
		{"storage: {tsdb: {retention: {time: 15d}, out_of_order_time_window: 1d}}", "", ""},
		{"storage: {tsdb: {retention: {size: 10GB}}}", "", "set --retention-bytes"},
		{"storage: {tsdb: {retention: {percentage: 80}}}", "", "set --retention-bytes"},
		{"storage: {tsdb: {retention: {size: 10GB}}}", "retention-bytes: 0", ""},
	} {
		file := filepath.Join(t.TempDir(), "p.yml")
		require.NoError(t, os.WriteFile(file, []byte(c.file), 0o600))
		settings, err := config.Load([]byte(c.settings), map[string]string{"config.file": file})
		require.NoError(t, err)

		_, err = Check(settings)
		if c.wantErr == "" {
			require.NoError(t, err, "%+v", c)
		} else {
			require.ErrorContains(t, err, c.wantErr, "%+v", c)
		}
	}
}

func TestWarningAboutSelfAlertsWithoutSelfScraping(t *testing.T) {
	const static = "alertmanagers: http://127.0.0.1:9093\n"
	for text, want := range map[string]bool{
		"":                            false,
		static:                        true,
		static + "self-alerts: true":  false,
		static + "self-alerts: false": false,
		static + "isolated: true":     false,
		"config.file: DIR/p.yml":      true,
	} {
		const noSelfScraping = "self-scrape-interval: 0\n"
		s := loadWithFiles(t, noSelfScraping+text, "p.yml", "alerting: {alertmanagers: [{static_configs: [{targets: ['127.0.0.1:9093']}]}]}")
		require.Equal(t, want, slices.Contains(s.Warnings(), config.SelfScrapeWarning), "the warning for %q", text)
		started := loadWithFiles(t, fmt.Sprint(noSelfScraping, "isolated: ", s.Isolated))
		require.Equal(t, want, started.InForce(s.Config).SelfAlertsLackMetrics(), "the notification after reloading %q", text)
	}
}

func TestConfigFileIsComparedByContents(t *testing.T) {
	const (
		jobs = "scrape_configs: [{job_name: a}]\n"
		rest = "global: {evaluation_interval: 5s, external_labels: {a: b}}\nrule_files: [rules.yml]\n"
	)
	rules := fmt.Sprintf(alwaysFiring, "g")
	load := func(text string) map[string]cluster.Setting {
		return sharedWithFiles(t, "config.file: DIR/p.yml", "p.yml", text, "rules.yml", rules)
	}
	require.Equal(t, sharedWithFiles(t, "scrape-config: DIR/p.yml\nrule-files: DIR/rules.yml\nrule-interval: 5s\nexternal-labels: a=b", "p.yml", jobs, "rules.yml", rules),
		load(jobs+rest), "the file must be equal to the settings that it corresponds to")

	const alerting = `alerting:
  alert_relabel_configs: [{action: labeldrop, regex: replica}]
  alertmanagers: [{basic_auth: {username: u, password: hunter2}, file_sd_configs: [{files: [a.json]}]}]`
	want := load(alerting)["config.file"]
	require.Equal(t, "2 alerting blocks", want.Summary)
	require.True(t, want.EnablesLeaderTask)
	require.Equal(t, want, load(strings.Replace(alerting, "{basic_auth", "{timeout: 10s, basic_auth", 1))["config.file"], "in another directory")
	for old, changed := range map[string]string{"hunter2": "hunter3", "replica": "pod", "a.json": "b.json"} {
		require.NotEqual(t, want.Digest, load(strings.Replace(alerting, old, changed, 1))["config.file"].Digest, changed)
	}
}

// TestConfigFileReload also covers the reloading of the alertmanagers setting.
func TestConfigFileReload(t *testing.T) {
	var received sync.Map // the last request body by path
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		received.Store(strings.TrimSuffix(r.URL.Path, "/api/v2/alerts"), string(body))
	}))
	t.Cleanup(receiver.Close)
	awaitAlert := func(path, labels string) {
		t.Helper()
		require.Eventually(t, func() bool {
			body, _ := received.Load(path)
			return strings.Contains(fmt.Sprint(body), `"labels":{"alertname":"Always",`+labels+"}")
		}, time.Minute, 10*time.Millisecond, "%s %s", path, labels)
	}
	dir := t.TempDir()
	write := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	configure := func(name, more string) {
		write("strandline.yml", fmt.Sprintf("alertmanagers: %s/setting-%s", receiver.URL, name))
		write("prometheus.yml", fmt.Sprintf(`
global: {evaluation_interval: 200ms, external_labels: {site: %s, replica: a}}
rule_files: [rules.yml]
alerting:
  alert_relabel_configs: [{action: labeldrop, regex: replica}]
  alertmanagers: [{path_prefix: file-%[1]s, static_configs: [{targets: [%q]}], alert_relabel_configs: [{target_label: via, replacement: file}]}]
%s`, name, receiver.Listener.Addr(), more))
	}
	write("rules.yml", fmt.Sprintf(alwaysFiring, "g"))
	configure("first", "remote_read: [{url: 'http://example.invalid'}]")
	flags := testFlags(t.TempDir(), "config.file", filepath.Join(dir, "prometheus.yml"), "alert-resend-delay", "1ms", "self-scrape-interval", "0")
	addr, stop := runServer(t, Config{Log: t.Output(), Settings: func() (*config.Config, error) {
		text, err := os.ReadFile(filepath.Join(dir, "strandline.yml"))
		if err != nil {
			return nil, err
		}
		return config.Load(text, flags)
	}})
	f := &fixture{t: t, url: "http://" + addr}
	get := func(path string) string {
		_, text := f.request("GET", path, "")
		return text
	}
	awaitAlert("/setting-first", `"site":"first"`)
	awaitAlert("/file-first", `"site":"first","via":"file"`)
	require.Contains(t, get("/api/v1/notifications"), "remote_read is not supported")

	configure("second", "remote_write: [{url: 'http://example.invalid'}]")
	res, text := f.request("POST", "/-/reload", "")
	require.Equal(t, http.StatusInternalServerError, res.StatusCode)
	require.Contains(t, text, "--remote-write=false")
	require.NotContains(t, get("/api/v1/alertmanagers"), "second")

	configure("second", "")
	res, _ = f.request("POST", "/-/reload", "")
	require.Equal(t, http.StatusOK, res.StatusCode)
	require.NotContains(t, get("/api/v1/alertmanagers"), "first")
	require.NotContains(t, get("/api/v1/notifications"), "remote_write")
	awaitAlert("/setting-second", `"site":"second"`)
	awaitAlert("/file-second", `"site":"second","via":"file"`)
	require.NoError(t, stop())
}
