package kube

import (
	"cmp"
	"strings"
	"testing"

	promconfig "github.com/prometheus/prometheus/config"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v2"
)

// Nodes compare a digest of each job's YAML, and earlier releases decode their jobs from YAML.
func TestScrapeConfigEqualsDecodedFile(t *testing.T) {
	got := jobsOf(t, translate(t, kindProbe, `
prober: {url: "prober:9115", scheme: HTTPS, proxyUrl: "http://proxy", noProxy: local}
targets: {staticConfig: {static: [site], relabelingConfigs: [{action: KeepEqual, sourceLabels: [a], targetLabel: b}]}}
metricRelabelings: [{action: labeldrop, regex: a, sourceLabels: []}]
interval: 1m
enableHttp2: false
scrapeProtocols: [PrometheusProto]
bearerTokenSecret: {name: login, key: password}
`, false))
	var want promconfig.ScrapeConfig
	require.NoError(t, yaml.UnmarshalStrict([]byte(`
job_name: probe/shop/web
scheme: https
metrics_path: /probe
proxy_url: http://proxy
no_proxy: local
scrape_interval: 1m
enable_http2: false
scrape_protocols: [PrometheusProto]
bearer_token: hunter2
static_configs: [{targets: [site], labels: {namespace: shop}}]
relabel_configs:
- {source_labels: [job], regex: (.+), target_label: __tmp_prometheus_job_name}
- {source_labels: [__address__], regex: (.+), target_label: __param_target}
- {source_labels: [__param_target], regex: (.+), target_label: instance}
- {target_label: __address__, replacement: "prober:9115"}
- {action: keepequal, source_labels: [a], target_label: b}
metric_relabel_configs: [{action: labeldrop, regex: a}]
`), &want))
	require.NoError(t, want.Validate(promconfig.DefaultGlobalConfig))
	require.Equal(t, []*promconfig.ScrapeConfig{&want}, got, "jobs of the Probe")
}

// Prometheus makes these checks only while it decodes YAML.
func TestInvalidEndpoints(t *testing.T) {
	const user = "{name: login, key: user}"
	for endpoint, want := range map[string]string{
		"interval: soon":                                 "interval: not a valid duration",
		"scrapeTimeout: '5'":                             "scrapeTimeout: not a valid duration",
		"relabelings: [{action: delete}]":                `unknown relabel action "delete"`,
		"relabelings: [{sourceLabels: ['']}]":            "not a valid label name",
		"metricRelabelings: [{regex: '('}]":              "metricRelabelings: error parsing regexp: missing closing )",
		"proxyUrl: 'http://user:hunter2@proxy:port'":     "proxyUrl: ",
		"noProxy: a":                                     "proxy_url must also be configured",
		"tlsConfig: {minVersion: SSL}":                   "unknown TLS version",
		"tlsConfig: {keySecret: " + user + "}":           "exactly one of cert",
		"oauth2: {tokenUrl: a}":                          "client_id must be configured",
		"oauth2: {noProxy: a}":                           "oauth2: if no_proxy",
		"oauth2: {tlsConfig: {keySecret: " + user + "}}": "oauth2: exactly one of cert",
		"basicAuth: {}, bearerTokenSecret: " + user:      "at most one of",
	} {
		o := translate(t, kindServiceMonitor, "endpoints: [{"+endpoint+"}]", false)
		_, err := o.ScrapeConfigs()
		err = cmp.Or(o.Err, err)
		require.ErrorContains(t, err, want, "error for %s", endpoint)
		require.NotContains(t, err.Error(), "hunter2", "error for %s", endpoint)
	}
}

func TestUsingJobsDoesNotChangeTheObject(t *testing.T) {
	const spec = `endpoints:
- authorization: {credentials: {name: login, key: password}}
- oauth2: {clientId: {secret: {name: login, key: user}}, tokenUrl: "http://idp", proxyUrl: "http://proxy"}`
	o := translate(t, kindServiceMonitor, spec, false)
	jobsOf(t, o)[1].HTTPClientConfig.OAuth2.Proxy() // caches a function, as the HTTP client does
	require.True(t, o.Equal(translate(t, kindServiceMonitor, spec, false)), "equality with the same spec")
	rotated := strings.Replace(spec, "key: password", "key: odd", 1)
	require.False(t, o.Equal(translate(t, kindServiceMonitor, rotated, false)), "equality with another password")
}

func TestRegexThatIsNullInYAML(t *testing.T) {
	for _, regex := range []string{"null", "~"} {
		o := translate(t, kindServiceMonitor, "endpoints: [{metricRelabelings: [{action: labeldrop, regex: '"+regex+"'}]}]", false)
		require.Equal(t, regex, jobsOf(t, o)[0].MetricRelabelConfigs[0].Regex.String(), "regex of the rule")
	}
}
