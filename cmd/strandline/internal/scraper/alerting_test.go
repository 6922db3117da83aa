package scraper

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/alertmanager"
)

// TestDefaultPrometheusFile loads the file that Prometheus ships, in which most values are commented out.
func TestDefaultPrometheusFile(t *testing.T) {
	c, err := load(t, Sources{Whole: true}, `
global:
  evaluation_interval: 15s
alerting:
  alertmanagers:
    - static_configs:
        - targets:
          # - alertmanager:9093
rule_files:
  # - "first_rules.yml"
`)
	require.NoError(t, err)
	require.Empty(t, c.Warnings)
	require.Empty(t, c.Settings.Ignored)
	require.Equal(t, 15*time.Second, *c.Settings.EvaluationInterval)
	require.Nil(t, c.Settings.RuleQueryOffset)
}

func TestWholeFileErrors(t *testing.T) {
	const entry = "alerting: {alertmanagers: [%s]}"
	for text, want := range map[string]string{
		"retention: 1y":                  "belong in --config",
		"rule_files: a.yml":              "line 1: expected a list",
		"rule_files: ['[']":              "syntax error in pattern",
		"\nalerting: {alertmanager: []}": `line 2: unknown key "alertmanager"`,
		"alerting: {alert_relabel_configs: [{action: hashmod}]}":                               "modulus",
		fmt.Sprintf(entry, "{kubernetes_sd_configs: [{role: pod, kubeconfig_file: missing}]}"): "alertmanagers[0]: kubernetes_sd_configs: ",
		fmt.Sprintf(entry, "~"):                                                      "empty entry",
		fmt.Sprintf(entry, "{api_version: v1}"):                                      "api version",
		fmt.Sprintf(entry, "{ec2_sd_configs: [{}]}"):                                 "ec2_sd_configs is not supported",
		fmt.Sprintf(entry, "{}, {sigv4: {region: x}}"):                               "alertmanagers[1]: sigv4 is not supported",
		fmt.Sprintf(entry, "{tls_config: {ca_file: missing.pem}}"):                   "missing.pem",
		fmt.Sprintf(entry, "{static_configs: [{targets: ['u:hunter2@a:1']}]}"):       "not a valid Alertmanager address",
		fmt.Sprintf(entry, "{static_configs: [{targets: ['http://u:hunter2@a/']}]}"): "not a valid hostname",
	} {
		_, err := load(t, Sources{Whole: true}, text)
		require.ErrorContains(t, err, want, text)
		require.Regexp(t, `^config\.file: .*prometheus\.yml: `, err.Error())
		require.NotRegexp(t, "hunter2|in type", err.Error())
	}
}

func TestAlertmanagerDiscovery(t *testing.T) {
	var response atomic.Value
	response.Store(`[{"targets": ["one:1", "dropped:1", "u:hunter2@invalid:1"]}]`)
	sd := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, response.Load())
	}))
	t.Cleanup(sd.Close)
	var current atomic.Value                              // the URLs and the dropped URLs of each group
	log := slog.New(slog.NewTextHandler(io.Discard, nil)) // failures are taken from the log, so it must be enabled
	a := New(Options{Logger: log}).NewAlertmanagers(func(groups []alertmanager.Group) {
		var list []string
		for _, g := range groups[1:] {
			list = append(list, strings.ReplaceAll(fmt.Sprint(g.URLs, g.Dropped), "/api/v2/alerts", ""))
		}
		current.Store(strings.Join(list, "; "))
	})
	t.Cleanup(a.Close)
	apply := func(entries ...string) {
		c, err := load(t, Sources{Whole: true}, "alerting: {alertmanagers: ["+strings.Join(entries, ",")+"]}")
		require.NoError(t, err)
		require.NoError(t, a.Apply(c, alertmanager.Group{}))
	}
	await := func(want string) {
		t.Helper()
		require.Eventually(t, func() bool { return current.Load() == want }, time.Minute, time.Millisecond, want)
	}
	const static = "{scheme: https, static_configs: [{targets: ['static:1']}]}"
	dynamic := fmt.Sprintf("{http_sd_configs: [{url: %q, refresh_interval: 200ms}], relabel_configs: [{source_labels: [__address__], regex: dropped.*, action: drop}]}", sd.URL)

	apply(static)
	require.Equal(t, "[https://static:1] []", current.Load())
	apply(dynamic, static)
	await("[http://one:1] [http://dropped:1]; [https://static:1] []")
	apply(static, strings.Replace(dynamic, "{", "{path_prefix: am, ", 1))
	require.Equal(t, "[https://static:1] []; [http://one:1/am] [http://dropped:1/am]", current.Load(), "the results must follow their entry without a gap")

	response.Store("invalid")
	require.Eventually(t, func() bool {
		list := a.Notifications()
		return len(list) == 1 && strings.HasPrefix(list[0].Text, "Alerting: http_sd_configs failed")
	}, time.Minute, time.Millisecond)
	response.Store(`[{"targets": ["two:1"]}]`)
	await("[https://static:1] []; [http://two:1/am] []")
	response.Store("[]")
	await("[https://static:1] []; [] []")
	require.Len(t, a.Notifications(), 1)
	require.Contains(t, a.Notifications()[0].Text, "found no Alertmanager for alertmanagers[1]")
	apply()
	require.Empty(t, current.Load())
	require.Empty(t, a.Notifications())
}
