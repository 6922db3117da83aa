package kube

import (
	"cmp"
	"testing"

	promconfig "github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery/http"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v2"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

func TestScrapeConfigObjectEqualsDecodedFile(t *testing.T) {
	got := jobsOf(t, translate(t, kindScrapeConfig, `
jobName: machines
metricsPath: /m
scheme: HTTPS
params: {a: [b]}
scrapeInterval: 20s
scrapeTimeout: 5s
honorLabels: true
enableCompression: false
enableHTTP2: false
sampleLimit: 7
nameValidationScheme: UTF8
nameEscapingScheme: AllowUTF8
authorization: {credentials: {name: login, key: password}}
relabelings: [{action: LabelDrop, regex: a}]
metricRelabelings: [{action: drop, sourceLabels: [b]}]
staticConfigs: [{targets: ["a:1"], labels: {zone: a}}, {targets: ["b:1"], labels: {zone: b}}]
dnsSDConfigs: [{names: [a.example], type: A, port: 80, refreshInterval: 5s}]
httpSDConfigs: [{url: "http://sd.example", basicAuth: {username: {name: login, key: user}, password: {name: login, key: password}}}]
kubernetesSDConfigs: [{role: EndpointSlice, namespaces: {names: [a]}, selectors: [{role: Service, label: a=b, field: spec.type=NodePort}]}]
consulSDConfigs: [{server: "consul.example:8500", scheme: HTTPS, tokenRef: {name: login, key: password}, services: [a], allowStale: false}]
dockerSDConfigs: [{host: "https://docker.example", port: 81, filters: [{name: a, values: [b]}]}]
dockerSwarmSDConfigs: [{host: "https://swarm.example", role: Tasks, filters: [{name: a, values: [b]}]}]
`, false))[0]
	var want promconfig.ScrapeConfig
	require.NoError(t, yaml.UnmarshalStrict([]byte(`
job_name: scrapeConfig/shop/web
metrics_path: /m
scheme: https
params: {a: [b]}
scrape_interval: 20s
scrape_timeout: 5s
honor_labels: true
enable_compression: false
enable_http2: false
sample_limit: 7
metric_name_validation_scheme: utf8
metric_name_escaping_scheme: allow-utf-8
authorization: {credentials: hunter2}
relabel_configs:
- {source_labels: [job], regex: (.+), target_label: __tmp_prometheus_job_name}
- {target_label: job, replacement: machines}
- {action: labeldrop, regex: a}
metric_relabel_configs: [{action: drop, source_labels: [b]}]
static_configs: [{targets: ["a:1"], labels: {zone: a}}, {targets: ["b:1"], labels: {zone: b}}]
dns_sd_configs: [{names: [a.example], type: A, port: 80, refresh_interval: 5s}]
http_sd_configs: [{url: "http://sd.example", basic_auth: {username: alice, password: hunter2}}]
kubernetes_sd_configs: [{role: endpointslice, namespaces: {names: [a]}, selectors: [{role: service, label: a=b, field: spec.type=NodePort}]}]
consul_sd_configs: [{server: "consul.example:8500", scheme: https, token: hunter2, services: [a], allow_stale: false}]
docker_sd_configs: [{host: "https://docker.example", port: 81, filters: [{name: a, values: [b]}]}]
dockerswarm_sd_configs: [{host: "https://swarm.example", role: tasks, filters: [{name: a, values: [b]}]}]
`), &want))
	require.NoError(t, want.Validate(promconfig.DefaultGlobalConfig))
	require.ElementsMatch(t, want.ServiceDiscoveryConfigs, got.ServiceDiscoveryConfigs, "discovery of the ScrapeConfig")
	got.ServiceDiscoveryConfigs = want.ServiceDiscoveryConfigs
	require.Equal(t, &want, got, "job of the ScrapeConfig")
}

// These objects are only translated. Nothing connects to their addresses.
func TestInvalidScrapeConfigObjects(t *testing.T) {
	t.Setenv("CONSUL_HTTP_TOKEN", "hunter2")
	for _, test := range []struct{ spec, reason, want string }{
		{"ec2SDConfigs: [{region: a}]", "unsupported_field", "spec.ec2SDConfigs; use static targets"},
		{"scrapeClass: a", "unsupported_field", "spec.scrapeClass"},
		{"httpSDConfigs: [{url: 'http://a.example', proxyFromEnvironment: true}]", "unsupported_field", "proxyFromEnvironment"},
		{"fileSDConfigs: [{files: [/a.json]}]", "file_access_denied", "fileSDConfigs"},
		{"httpSDConfigs: [{url: 'http://a.example', tlsConfig: {caFile: /file}}]", "file_access_denied", "caFile"},
		{"dockerSDConfigs: [{host: 'unix:///absent'}]", "file_access_denied", "dockerSDConfigs[0]"},
		{"dockerSwarmSDConfigs: [{host: 'unix:///absent', role: Nodes}]", "file_access_denied", "dockerSwarmSDConfigs[0]"},
		{"consulSDConfigs: [{server: 'unix:///absent'}]", "file_access_denied", "consulSDConfigs[0]"},
		{"consulSDConfigs: [{server: a.example, tokenRef: {name: others, key: password}}]", "unresolved_reference", "Secret shop/others"},
		{"consulSDConfigs: [{server: a.example}]", "invalid_value", "tokenRef is required"},
		{"dnsSDConfigs: [{names: [a.example], refreshInterval: 0s}]", "invalid_value", "the minimum is 1s"},
		{"dnsSDConfigs: [{names: [a.example]}, {names: [a.example], type: A}]", "invalid_value", "dnsSDConfigs[1]: a port is required"},
		{"httpSDConfigs: [{url: 'http://user:hunter2@a.example:port'}]", "invalid_value", "invalid port"},
		{"kubernetesSDConfigs: [{role: Secret}]", "invalid_value", "unknown Kubernetes SD role"},
		{"kubernetesSDConfigs: [{role: Pod, selectors: [{role: Service}]}]", "invalid_value", "supports only"},
		{"kubernetesSDConfigs: [{role: Pod, selectors: [{role: Pod, field: spec.image=a}]}]", "invalid_value", `cannot be selected by "spec.image"`},
		{"kubernetesSDConfigs: [{role: Pod, namespaces: {names: ['']}}]", "invalid_value", "not a valid namespace"},
		{"kubernetesSDConfigs: [{role: Pod, proxyUrl: 'http://a.example'}]", "invalid_value", "custom HTTP client"},
		{"nameValidationScheme: Strict", "invalid_value", "nameValidationScheme"},
	} {
		o := translate(t, kindScrapeConfig, test.spec, true)
		_, err := o.ScrapeConfigs()
		err = cmp.Or(o.Err, err)
		require.ErrorContains(t, err, test.want, test.spec)
		require.NotContains(t, err.Error(), "hunter2", test.spec)
		require.Equal(t, test.reason, Reason(err), test.spec)
	}
}

func TestOtherAPIServerDoesNotGetTheKubeconfig(t *testing.T) {
	const spec = `{"kubernetesSDConfigs": [{"role": "Pod"}, {"role": "Pod", "apiServer": "https://other.example"}]}`
	o := (&translator{ID: ID{kindScrapeConfig, "shop", "web"}, kubeconfig: "/kubeconfig"}).translate([]byte(spec))
	configs := jobsOf(t, o)[0].ServiceDiscoveryConfigs
	require.Equal(t, "/kubeconfig", configs[0].(*kubernetes.SDConfig).KubeConfig, "kubeconfig for this cluster")
	require.Empty(t, configs[1].(*kubernetes.SDConfig).KubeConfig, "kubeconfig for another cluster")
}

func TestUsingDiscoveryDoesNotChangeTheObject(t *testing.T) {
	const spec = `httpSDConfigs:
- url: http://sd.example
  oauth2: {clientId: {secret: {name: login, key: user}}, tokenUrl: "http://idp.example", proxyUrl: "http://proxy.example"}`
	o := translate(t, kindScrapeConfig, spec, false)
	jobsOf(t, o)[0].ServiceDiscoveryConfigs[0].(*http.SDConfig).HTTPClientConfig.OAuth2.Proxy() // caches a function
	require.True(t, o.Equal(translate(t, kindScrapeConfig, spec, false)), "equality with the same spec")
}

func TestRoleOfEarlierReleaseOnlyCausesNotice(t *testing.T) {
	forbidden := apierrors.NewForbidden(schema.GroupResource{}, "", nil)
	s := &store{kind: kindScrapeConfig}
	w := &Watcher{stores: []*store{s}}
	s.report(forbidden)
	require.True(t, s.mu.listed, "the server must not wait for ScrapeConfigs")
	require.Empty(t, w.Problems())
	require.Len(t, w.Notices(), 1)

	s.report(nil)
	require.Empty(t, w.Notices(), "notices after the permission was granted")
	require.NoError(t, s.Replace([]any{&unstructured.Unstructured{}}, ""))
	s.report(forbidden)
	require.Len(t, w.Problems(), 1, "problems after the permission for existing objects was removed")
}
