package promconfig

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v2"
)

// load writes prometheus.yml and further files, given as names and contents, and loads them.
func load(t testing.TB, s Sources, text string, more ...string) (*Config, error) {
	dir := t.TempDir()
	files := append(more, "prometheus.yml", text)
	for i := 0; i < len(files); i += 2 {
		path := filepath.Join(dir, files[i])
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(files[i+1]), 0o600))
	}
	s.File = filepath.Join(dir, "prometheus.yml")
	s.MaxBodyBytes = 1 << 20
	return Load(s)
}

const existingConfig = `
global:
  scrape_interval: 30s
  evaluation_interval: 1m
  external_labels: {cluster: a}
  scrape_failure_log_file: failures.log
alerting:
  alertmanagers: [{kubernetes_sd_configs: [{role: pod}]}]
rule_files: [rules.yml]
remote_write: [{url: "http://user:hunter2@example.invalid/write"}]
scrape_config_files: [jobs/*.yml, missing/*.yml]
scrape_configs:
- job_name: dns
  body_size_limit: 4MB
  dns_sd_configs: [{names: [example.invalid]}]
- job_name: http
  sample_limit: 5
  http_sd_configs: [{url: "http://example.invalid/targets"}]
`

func TestLoadExistingConfiguration(t *testing.T) {
	c, err := load(t, Sources{Targets: []string{"localhost:9100"}, Clustered: true}, "\ufeff"+strings.ReplaceAll(existingConfig, "\n", "\r\n"),
		"jobs/file.yml", "scrape_configs: [{job_name: file, file_sd_configs: [{files: [a.json, b.json]}]}]", "jobs/a.json", "[]")
	require.NoError(t, err)
	require.Equal(t, []string{"dns", "file", "http", "static"}, c.JobNames())
	require.EqualValues(t, 30*time.Second, c.Jobs["static"].ScrapeInterval)
	require.EqualValues(t, 1<<20, c.Jobs["file"].BodySizeLimit)
	require.EqualValues(t, 1<<15, c.Jobs["file"].SampleLimit)
	require.EqualValues(t, 1<<17, c.Jobs["dns"].SampleLimit)
	require.EqualValues(t, 5, c.Jobs["http"].SampleLimit)

	warnings := strings.Join(c.Warnings, "\n")
	for _, want := range []string{"alerting is not supported", "rule_files is not supported", "remote_write is not supported", "global.evaluation_interval",
		"global.external_labels", "scrape_failure_log_file", `no file matches "missing/*.yml"`, "jobs/b.json", "localhost:9100 refers to a different host"} {
		require.Contains(t, warnings, want)
	}
	require.NotContains(t, warnings, "a.json")
}

func TestLoadConsulAndDocker(t *testing.T) {
	c, err := load(t, Sources{}, `scrape_configs:
- job_name: a
  consul_sd_configs: [{server: "example.invalid:8500", token: hunter2}]
  docker_sd_configs: [{host: "tcp://example.invalid:2375"}]
  dockerswarm_sd_configs: [{host: "tcp://example.invalid:2375", role: tasks}]`)
	require.NoError(t, err)
	require.Len(t, c.Jobs["a"].ServiceDiscoveryConfigs, 3)
}

func TestLoadTargetsOnly(t *testing.T) {
	c, err := Load(Sources{Targets: []string{"localhost:9100"}, MaxBodyBytes: 1 << 20})
	require.NoError(t, err)
	require.EqualValues(t, 15*time.Second, c.Jobs[staticJob].ScrapeInterval)
	require.Empty(t, c.Warnings)
}

var invalidConfigs = map[string]string{
	"scrape_configs:\n- job_name: a\n  azure_sd_configs: [{port: 80}]":                                    "line 3: azure_sd_configs is not supported",
	"scrape_configs: [{job_name: a, kubernetes_sd_configs: [{role: pod, kubeconfig_file: missing}]}]":     "kubernetes_sd_configs: stat ",
	"scrape_config_files: [included.yml]":                                                                 "line 1: ec2_sd_configs is not supported",
	"scrape_config: []":                                                                                   `unknown section "scrape_config"`,
	"global: {scrape_intervall: 1s}":                                                                      "scrape_intervall",
	"scrape_configs: [{job_name: a, static_config: []}]":                                                  `unknown key "static_config": use "static_configs"`,
	"scrape_configs: [{job_name: a, static_configs: [{target: [a]}]}]":                                    `line 1: unknown key "target"`,
	"scrape_configs: [{job_name: a, static_configs: [{targets: a}]}]":                                     "line 1: expected a list",
	"scrape_configs: [{job_name: a, honor_labels: maybe}]":                                                "expected a single value of type bool",
	"scrape_configs: [a]":                                                                                 "a value of the YAML type str is not valid here",
	"scrape_configs: [~]":                                                                                 "empty or null",
	"scrape_configs: [{job_name: a}, {job_name: a}]":                                                      `"a" is used more than once`,
	"scrape_configs: [{job_name: static}]":                                                                `"static" is used more than once`,
	"scrape_configs: [{job_name: a}]\n---\nscrape_configs: [{job_name: b}]":                               "document",
	"scrape_configs: [{job_name: a, scrape_interval: 1s, scrape_timeout: 2s}]":                            "timeout greater than scrape interval",
	"scrape_configs: [{job_name: a, body_size_limit: -1MB}]":                                              "body_size_limit",
	"scrape_configs: [{job_name: a, tls_config: {ca_file: missing.pem}}]":                                 "missing.pem",
	"scrape_configs: [{job_name: a, http_sd_configs: [{url: 'http://a', tls_config: {ca: none}}]}]":       "http_sd_configs",
	"scrape_configs: [{job_name: a, static_configs: [{targets: ['u:hunter2@a:1']}]}]":                     "use basic_auth",
	"scrape_configs: [{job_name: a, static_configs: [{targets: ['http://u:hunter2@a/']}]}]":               "not a valid hostname",
	"scrape_configs: [{job_name: a, static_configs: [{targets: [a], labels: {__scrape_interval__: x}}]}]": "scrape interval",
}

func TestLoadErrors(t *testing.T) {
	for text, want := range invalidConfigs {
		_, err := load(t, Sources{Targets: []string{"a:1"}}, text, "included.yml", "scrape_configs: [{job_name: a, ec2_sd_configs: [{}]}]")
		require.ErrorContains(t, err, want, text)
		require.NotRegexp(t, "hunter2|in type|unmarshal !!", err.Error())
	}
}

func FuzzLoad(f *testing.F) {
	f.Add(existingConfig)
	for text := range invalidConfigs {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c, err := load(t, Sources{}, text)
		if err != nil {
			return
		}
		for _, job := range c.Jobs {
			_, err := yaml.Marshal(job)
			require.NoError(t, err)
		}
	})
}
