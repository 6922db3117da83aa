package kube

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/common/model"
	promconfig "github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	kubeyaml "sigs.k8s.io/yaml"

	"github.com/strandline-db/strandline/server/config"
)

func readTestData(id ID) (map[string]string, error) {
	data := map[ID]map[string]string{
		{kindSecret, "shop", "login"}:   {"user": "alice", "password": "hunter2", "odd": "true\n- \xff"},
		{kindConfigMap, "shop", "pki"}:  {"ca": "PEM"},
		{kindSecret, "other", "others"}: {"password": "hunter2"},
	}[id]
	if data == nil {
		return nil, apierrors.NewNotFound(schema.GroupResource{Resource: resourceOf(id.Kind)}, id.Name)
	}
	return data, nil
}

// translate translates the YAML spec of the object shop/web.
func translate(t testing.TB, kind, spec string, trusted bool) Object {
	text, err := kubeyaml.YAMLToJSON([]byte(spec))
	require.NoError(t, err)
	return (&translator{ID: ID{kind, "shop", "web"}, trusted: trusted, read: readTestData}).translate(text)
}

func jobsOf(t testing.TB, o Object) []*promconfig.ScrapeConfig {
	require.NoError(t, o.Err)
	jobs, err := o.ScrapeConfigs()
	require.NoError(t, err)
	for _, job := range jobs {
		require.NoError(t, job.Validate(promconfig.DefaultGlobalConfig))
	}
	return jobs
}

// relabel returns the URL and the labels of a target, or "" if the job drops it. discovered has
// name=value pairs, without the prefix of Kubernetes discovery.
func relabelTarget(t *testing.T, job *promconfig.ScrapeConfig, discovered string) string {
	target := model.LabelSet{model.AddressLabel: "host:80"}
	for pair := range strings.FieldsSeq(discovered) {
		name, value, _ := strings.Cut(pair, "=")
		target[model.LabelName(meta+name)] = model.LabelValue(value)
		if name == "node_name" { // as the node role does
			target[model.InstanceLabel] = model.LabelValue(value)
		}
		if strings.Contains(name, "_label_") {
			target[model.LabelName(meta+strings.Replace(name, "_label_", "_labelpresent_", 1))] = "true"
		}
	}
	return describeTarget(t, job, &targetgroup.Group{Targets: []model.LabelSet{target}})
}

func describeTarget(t *testing.T, job *promconfig.ScrapeConfig, group *targetgroup.Group) string {
	b := labels.NewBuilder(labels.EmptyLabels())
	targets, errs := scrape.TargetsFromGroup(group, job, nil, b)
	require.Empty(t, errs)
	if targets[0].Labels(b).IsEmpty() {
		return ""
	}
	return fmt.Sprint(targets[0].URL(), " ", targets[0].Labels(b))
}

func TestTargetLabels(t *testing.T) {
	const (
		pod     = "namespace=shop pod_name=web-0 pod_container_name=app pod_container_port_name=http pod_container_port_number=80 pod_label_team=a "
		service = pod + "service_name=front service_label_app_io_name=store endpointslice_port_name=metrics "
	)
	for _, test := range []struct{ kind, spec, discovered, want string }{
		{kindServiceMonitor, "endpoints: [{port: metrics}]", service,
			`http://host:80/metrics {container="app", endpoint="metrics", instance="host:80", job="front", namespace="shop", pod="web-0", service="front"}`},
		{kindServiceMonitor, `{jobLabel: app.io/name, targetLabels: [app.io/name, absent], podTargetLabels: [team],
 endpoints: [{targetPort: 80, scheme: HTTPS, path: /m, params: {a: [b]}, relabelings: [{action: LabelDrop, regex: "container|service"}]}]}`, service,
			`https://host:80/m?a=b {app_io_name="store", endpoint="80", instance="host:80", job="store", namespace="shop", pod="web-0", team="a"}`},
		{kindServiceMonitor, "{jobLabel: absent, endpoints: [{}]}", "namespace=x service_name=s endpointslice_address_target_kind=Node endpointslice_address_target_name=n",
			`http://host:80/metrics {instance="host:80", job="s", namespace="x", node="n", service="s"}`},
		{kindServiceMonitor, "endpoints: [{port: p, relabelings: [{sourceLabels: [__meta_kubernetes_endpoint_node_name], targetLabel: host}]}]", "service_name=s endpoint_port_name=p endpoint_node_name=n",
			`http://host:80/metrics {endpoint="p", host="n", instance="host:80", job="s", service="s"}`},
		{kindServiceMonitor, "endpoints: [{port: http}]", service, ""},
		{kindServiceMonitor, "endpoints: [{targetPort: metrics}]", service, ""},
		{kindServiceMonitor, "endpoints: [{port: metrics}]", service + "pod_phase=Succeeded", ""},
		{kindPodMonitor, "podMetricsEndpoints: [{port: http}]", pod,
			`http://host:80/metrics {container="app", endpoint="http", instance="host:80", job="shop/web", namespace="shop", pod="web-0"}`},
		{kindPodMonitor, "{jobLabel: team, podMetricsEndpoints: [{portNumber: 80, filterRunning: false, relabelings: [{targetLabel: pod, replacement: ''}]}]}", pod + "pod_phase=Failed",
			`http://host:80/metrics {container="app", instance="host:80", job="a", namespace="shop"}`},
		{kindPodMonitor, "podMetricsEndpoints: [{portNumber: 8}]", pod, ""},
		{kindProbe, "{prober: {url: 'prober:9115'}, module: http, targets: {ingress: {}}}", "namespace=x ingress_name=i ingress_scheme=https ingress_path=/p",
			`http://prober:9115/probe?module=http&target=https%3A%2F%2Fhost%3A80%2Fp {ingress="i", instance="https://host:80/p", job="probe/shop/web", namespace="x"}`},
	} {
		require.Equal(t, test.want, relabelTarget(t, jobsOf(t, translate(t, test.kind, test.spec, false))[0], test.discovered), test.spec)
	}
}

func TestStaticProbe(t *testing.T) {
	job := jobsOf(t, translate(t, kindProbe, `{jobName: sites, prober: {url: 'prober:9115', path: /p}, module: a, params: [{name: module, values: [b]}, {name: c, values: [d]}],
 targets: {staticConfig: {static: ['https://site'], labels: {tier: x}}}}`, false))[0]
	require.Equal(t, `http://prober:9115/p?c=d&module=a&target=https%3A%2F%2Fsite {instance="https://site", job="sites", namespace="shop", tier="x"}`,
		describeTarget(t, job, job.ServiceDiscoveryConfigs[0].(discovery.StaticConfig)[0]))
}

func TestSelectors(t *testing.T) {
	pods := []string{"", "pod_label_a=", "pod_label_a=1.0", "pod_label_a=1x0"}
	for selector, want := range map[string][]bool{
		"{}":                        {true, true, true, true},
		"{matchLabels: {a: '1.0'}}": {false, false, true, false},
		"{matchLabels: {a: ''}}":    {false, true, false, false},
		"{matchExpressions: [{key: a, operator: In, values: ['1.0', 1x0]}]}": {false, false, true, true},
		"{matchExpressions: [{key: a, operator: NotIn, values: ['1.0']}]}":   {true, true, false, true},
		"{matchExpressions: [{key: a, operator: Exists}]}":                   {false, true, true, true},
		"{matchExpressions: [{key: a, operator: DoesNotExist}]}":             {true, false, false, false},
	} {
		job := jobsOf(t, translate(t, kindPodMonitor, "{podMetricsEndpoints: [{}], selector: "+selector+"}", false))[0]
		for i, pod := range pods {
			require.Equal(t, want[i], relabelTarget(t, job, pod) != "", "%s, %q", selector, pod)
		}
	}
}

func TestDiscoveryConfigs(t *testing.T) {
	discoveryOf := func(fields string) *kubernetes.SDConfig {
		return jobsOf(t, translate(t, kindServiceMonitor, "{endpoints: [{}], "+fields+"}", false))[0].ServiceDiscoveryConfigs[0].(*kubernetes.SDConfig)
	}
	require.Equal(t, []string{"shop"}, discoveryOf("").NamespaceDiscovery.Names)
	require.Empty(t, discoveryOf("namespaceSelector: {any: true, matchNames: [a]}").NamespaceDiscovery.Names)
	require.Equal(t, kubernetes.RoleEndpointSlice, discoveryOf("").Role)
	require.Equal(t, kubernetes.RoleEndpoint, discoveryOf("serviceDiscoveryRole: Endpoints").Role)
	require.True(t, discoveryOf("attachMetadata: {node: true}").AttachMetadata.Node)
	require.Equal(t, discoveryOf("namespaceSelector: {matchNames: [a, b]}"),
		discoveryOf("namespaceSelector: {matchNames: [b, a, b]}, selector: {matchLabels: {a: b}}, selectorMechanism: RoleSelector"), "jobs share their watches")
}

func TestJobOptions(t *testing.T) {
	jobs := jobsOf(t, translate(t, kindServiceMonitor, `
sampleLimit: 1
bodySizeLimit: 2KB
nativeHistogramMinBucketFactor: 1100m
scrapeClassicHistograms: true
endpoints:
- interval: 5s
  honorLabels: true
  honorTimestamps: false
  followRedirects: false
  metricRelabelings: [{action: drop, sourceLabels: [a], separator: ""}]
  bearerTokenSecret: {name: "", key: ""}
  basicAuth: {username: {name: login, key: user}, password: {name: login, key: odd}}
  tlsConfig: {ca: {configMap: {name: pki, key: ca}}, minVersion: TLS13}
- bearerTokenFile: `+tokenFile+`
  tlsConfig: {caFile: `+caFile+`}
- oauth2: {clientId: {secret: {name: login, key: user}}, clientSecret: {name: login, key: password}, tokenUrl: "http://idp"}
  proxyUrl: http://proxy
  proxyConnectHeader: {A: [{name: login, key: user}, {name: absent, key: a, optional: true}]}
- authorization: {credentials: {name: login, key: password}}
`, true))
	j := jobs[0]
	require.Equal(t, "serviceMonitor/shop/web/0 5s 1 2KiB 1.1 true true false false", fmt.Sprint(j.JobName, " ", j.ScrapeInterval, j.SampleLimit, j.BodySizeLimit,
		j.NativeHistogramMinBucketFactor, *j.AlwaysScrapeClassicHistograms, j.HonorLabels, j.HonorTimestamps, j.HTTPClientConfig.FollowRedirects))
	require.Empty(t, j.MetricRelabelConfigs[0].Separator)
	require.Equal(t, "alice", j.HTTPClientConfig.BasicAuth.Username)
	require.EqualValues(t, "true\n- \xff", j.HTTPClientConfig.BasicAuth.Password)
	require.Equal(t, "PEM", j.HTTPClientConfig.TLSConfig.CA)
	require.True(t, jobs[1].HonorTimestamps)
	require.Equal(t, metricsTokenFile, jobs[1].HTTPClientConfig.Authorization.CredentialsFile)
	require.Equal(t, caFile, jobs[1].HTTPClientConfig.TLSConfig.CAFile)
	require.EqualValues(t, "hunter2", jobs[2].HTTPClientConfig.OAuth2.ClientSecret)
	require.Len(t, jobs[2].HTTPClientConfig.ProxyConnectHeader["A"], 2)
	require.EqualValues(t, "hunter2", jobs[3].HTTPClientConfig.Authorization.Credentials)
}

func TestInvalidObjects(t *testing.T) {
	for _, test := range []struct {
		kind, spec   string
		trusted      bool
		reason, want string
	}{
		{kindServiceMonitor, "{scrapeClass: a, endpoints: [{}, {future: 1}]}", true, "unsupported_field", "spec.endpoints[1].future, spec.scrapeClass"},
		{kindServiceMonitor, "endpoints: [{proxyFromEnvironment: true}]", true, "unsupported_field", "proxyFromEnvironment"},
		{kindPodMonitor, "podMetricsEndpoints: [{bearerTokenFile: " + tokenFile + "}]", true, "unsupported_field", "bearerTokenFile"},
		{kindRule, "groups: [{name: a, rules: [{future: 1}]}]", true, "unsupported_field", "spec.groups[0].rules[0].future"},
		{kindServiceMonitor, "endpoints: [{bearerTokenFile: " + tokenFile + "}]", false, "file_access_denied", `kubernetes-trusted-namespaces includes "shop"`},
		{kindServiceMonitor, "endpoints: [{tlsConfig: {caFile: " + caFile + "}}]", false, "file_access_denied", "kubernetes-trusted-namespaces"},
		{kindServiceMonitor, "endpoints: [{bearerTokenFile: " + serviceAccountDir + "../file}]", true, "file_access_denied", "bearerTokenFile"},
		{kindServiceMonitor, "endpoints: [{tlsConfig: {keyFile: " + tokenFile + "}}]", true, "file_access_denied", "keyFile"},
		{kindServiceMonitor, "endpoints: [{oauth2: {tlsConfig: {certFile: /file}}}]", true, "file_access_denied", "certFile"},
		{kindServiceMonitor, "endpoints: [{bearerTokenSecret: {name: others, key: password}}]", true, "unresolved_reference", "cannot read Secret shop/others"},
		{kindServiceMonitor, "endpoints: [{bearerTokenSecret: {name: ../other/others, key: password}}]", true, "unresolved_reference", "not a valid name"},
		{kindServiceMonitor, "endpoints: [{bearerTokenSecret: {name: login, key: absent}}]", true, "unresolved_reference", `has no key "absent"`},
		{kindServiceMonitor, "endpoints: [{port: 1}]", true, "invalid_value", "port"},
		{kindServiceMonitor, "{endpoints: [{}], namespaceSelector: {matchNames: ['']}}", true, "invalid_value", "not a valid namespace"},
		{kindServiceMonitor, "{endpoints: [{}], selector: {matchExpressions: [{key: a, operator: In}]}}", true, "invalid_value", "selector"},
		{kindProbe, "prober: {url: a}", true, "invalid_value", "targets.staticConfig or targets.ingress is required"},
		{kindProbe, "targets: {ingress: {}}", true, "invalid_value", "prober.url is required"},
		{kindProbe, "{prober: {url: 'http://a'}, targets: {ingress: {}}}", true, "invalid_value", "must be host:port"},
	} {
		o := translate(t, test.kind, test.spec, test.trusted)
		require.ErrorContains(t, o.Err, test.want, test.spec)
		require.Equal(t, test.reason, Reason(o.Err), test.spec)
		require.Empty(t, o.jobs, test.spec)
		require.Empty(t, o.Rules, test.spec)
	}
}

func TestTokenForAnyNamespaceIsReported(t *testing.T) {
	const spec = "{endpoints: [{bearerTokenFile: " + tokenFile + "}], namespaceSelector: {%s}}"
	require.Empty(t, translate(t, kindServiceMonitor, fmt.Sprintf(spec, "matchNames: [kube-system]"), true).Warnings)
	require.Contains(t, fmt.Sprint(translate(t, kindServiceMonitor, fmt.Sprintf(spec, "any: true"), true).Warnings), "token to a matching Service in any namespace")
}

func TestServiceMonitorsNeverSendTheServersToken(t *testing.T) {
	const token = "bearerTokenFile: " + tokenFile
	endpoints := fmt.Sprintf("[{%[1]s}, {%[1]s, scheme: https, tlsConfig: {insecureSkipVerify: true}}, {%[1]s, scheme: https, tlsConfig: {caFile: %[2]s}}]", token, caFile)

	for selector, want := range map[string]string{
		"matchLabels: {k8s-app: kubelet}":                                     kubeletTokenFile,
		"matchLabels: {app.kubernetes.io/name: kubelet}":                      kubeletTokenFile,
		"matchExpressions: [{key: k8s-app, operator: In, values: [kubelet]}]": kubeletTokenFile,
		"matchLabels: {k8s-app: kube-scheduler}":                              metricsTokenFile,
		"":                                                                    metricsTokenFile,
	} {
		jobs := jobsOf(t, translate(t, kindServiceMonitor, fmt.Sprintf("{selector: {%s}, endpoints: %s}", selector, endpoints), true))
		require.Len(t, jobs, 3)
		for _, job := range jobs {
			require.Equal(t, want, job.HTTPClientConfig.Authorization.CredentialsFile, "%s with %q", job.JobName, selector)
		}
	}
}

func TestBuiltInJobsSendTheServersTokenOnlyToVerifiedTargets(t *testing.T) {
	for insecure, kubeletToken := range map[bool]string{false: tokenFile, true: kubeletTokenFile} {
		got := map[string]string{}
		for _, o := range BuiltIn(&config.Kubernetes{Scrape: []string{"kubelet", "cadvisor", "apiserver"}, KubeletInsecureTLS: insecure}) {
			client := jobsOf(t, o)[0].HTTPClientConfig
			got[o.Name] = client.Authorization.CredentialsFile
			require.Equal(t, got[o.Name] != tokenFile, client.TLSConfig.InsecureSkipVerify, o.Name)
		}
		require.Equal(t, map[string]string{"apiserver": tokenFile, "kubelet": kubeletToken, "cadvisor": kubeletToken}, got)
	}
}

func TestRules(t *testing.T) {
	o := translate(t, kindRule, "groups: [{name: g, interval: '', partial_response_strategy: warn, rules: [{record: r, expr: 0, for: ''}, {alert: A, expr: up, for: 1m, labels: {a: '1'}}]}]", false)
	require.NoError(t, o.Err)
	require.YAMLEq(t, "groups: [{name: g, rules: [{record: r, expr: 0}, {alert: A, expr: up, for: 1m, labels: {a: '1'}}]}]", o.Rules)
	require.Len(t, o.Warnings, 1)
}

func TestBuiltIn(t *testing.T) {
	got := map[string]string{}
	for _, o := range BuiltIn(&config.Kubernetes{Scrape: []string{"kubelet", "cadvisor", "apiserver", "kubelet"}, KubeletInsecureTLS: true}) {
		job := jobsOf(t, o)[0]
		require.NotContains(t, got, job.JobName)
		require.Equal(t, o.Name != "apiserver", job.HTTPClientConfig.TLSConfig.InsecureSkipVerify)
		require.True(t, job.HonorTimestamps, "honor_timestamps of %s", o.Name)
		require.Equal(t, o.Name == "cadvisor", job.TrackTimestampsStaleness, "track_timestamps_staleness of %s", o.Name)
		discovered := "node_name=n"
		if o.Name == "apiserver" {
			discovered = "service_name=kubernetes endpointslice_port_name=https"
		}
		got[job.JobName] = relabelTarget(t, job, discovered)
	}
	const kubelet = `https://host:80%[1]s {endpoint="https-metrics", instance="host:80", job="kubelet", metrics_path=%[1]q, namespace="kube-system", node="n", service="kubelet"}`
	require.Equal(t, map[string]string{
		"kubernetes/apiserver": `https://host:80/metrics {endpoint="https", instance="host:80", job="apiserver", namespace="default", service="kubernetes"}`,
		"kubernetes/kubelet":   fmt.Sprintf(kubelet, "/metrics"),
		"kubernetes/cadvisor":  fmt.Sprintf(kubelet, "/metrics/cadvisor"),
	}, got)
}

// FuzzTranslate checks that no spec in an untrusted namespace produces a job that reads a file.
func FuzzTranslate(f *testing.F) {
	f.Add(`{"endpoints": [{"port": "a\nbearer_token_file: /file", "tlsConfig": {"serverName": "a"}}]}`)
	f.Add(`{"prober": {"url": "a"}, "targets": {"staticConfig": {"static": ["b"]}}}`)
	f.Add(`{"httpSDConfigs": [{"url": "http://a"}], "kubernetesSDConfigs": [{"role": "Pod"}], "staticConfigs": [{"targets": ["b"]}]}`)
	f.Add("null")
	f.Fuzz(func(t *testing.T, spec string) {
		for _, kind := range []string{kindServiceMonitor, kindPodMonitor, kindProbe, kindScrapeConfig, kindRule} {
			o := (&translator{ID: ID{kind, "shop", "web"}, read: readTestData}).translate([]byte(spec))
			jobs, err := o.ScrapeConfigs()
			if err != nil {
				continue
			}
			for _, job := range jobs {
				c := job.HTTPClientConfig
				require.Empty(t, c.TLSConfig.CAFile+c.TLSConfig.CertFile+c.TLSConfig.KeyFile)
				require.True(t, c.Authorization == nil || c.Authorization.CredentialsFile == "")
			}
		}
	})
}
