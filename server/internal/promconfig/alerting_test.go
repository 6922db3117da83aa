package promconfig

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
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
