package kube

import (
	"testing"

	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/stretchr/testify/require"
	kubeyaml "sigs.k8s.io/yaml"

	"github.com/strandline-db/strandline/server/config"
)

// translateConfined is translate with the enforced label namespace.
func translateConfined(t *testing.T, kind, spec string) Object {
	text, err := kubeyaml.YAMLToJSON([]byte(spec))
	require.NoError(t, err)
	return (&translator{ID: ID{kind, "shop", "web"}, enforcedLabel: "namespace", read: readTestData}).translate(text)
}

func TestConfinedJobs(t *testing.T) {
	const (
		rules    = "[{targetLabel: namespace, replacement: bank}]"
		options  = "honorLabels: true, relabelings: " + rules + ", metricRelabelings: " + rules
		anywhere = "namespaceSelector: {any: true}"
	)
	for kind, spec := range map[string]string{
		kindServiceMonitor: "{" + anywhere + ", endpoints: [{" + options + "}]}",
		kindPodMonitor:     "{namespaceSelector: {matchNames: [bank, shop]}, podMetricsEndpoints: [{" + options + "}]}",
		kindProbe:          "{prober: {url: a}, metricRelabelings: " + rules + ", targets: {ingress: {" + anywhere + ", relabelingConfigs: " + rules + "}}}",
		kindScrapeConfig:   "{kubernetesSDConfigs: [{role: Pod, namespaces: {ownNamespace: true}}], " + options + "}",
	} {
		o := translateConfined(t, kind, spec)
		job := jobsOf(t, o)[0]
		require.False(t, job.HonorLabels, "honor_labels of a %s", kind)
		require.Equal(t, kubernetes.NamespaceDiscovery{Names: []string{"shop"}}, job.ServiceDiscoveryConfigs[0].(*kubernetes.SDConfig).NamespaceDiscovery, "namespaces of a %s", kind)
		require.Contains(t, relabelTarget(t, job, "namespace=shop"), `namespace="shop"`, "target of a %s", kind)
		series := labels.NewBuilder(labels.FromStrings("__name__", "m", "namespace", "shop"))
		require.True(t, relabel.ProcessBuilder(series, job.MetricRelabelConfigs...))
		require.Equal(t, "shop", series.Get("namespace"), "series of a %s", kind)
		require.Contains(t, o.Warnings[0], "discovered only in namespace shop", "warning of a %s", kind)
	}
	require.Empty(t, translateConfined(t, kindServiceMonitor, "{namespaceSelector: {matchNames: [shop]}, endpoints: [{}]}").Warnings)
	require.Equal(t, "namespace", translateConfined(t, kindRule, "groups: []").EnforcedLabel)
}

func TestConfinedScrapeConfigIsRejected(t *testing.T) {
	for spec, want := range map[string]string{
		"kubernetesSDConfigs: [{role: Node}]":                                "cannot discover nodes",
		"kubernetesSDConfigs: [{role: Pod, apiServer: 'https://a.example'}]": "its own discovery server",
		"httpSDConfigs: [{url: 'http://a.example'}]":                         "its own discovery server",
	} {
		require.ErrorContains(t, translateConfined(t, kindScrapeConfig, spec).Err, want, spec)
	}
}

func TestTrustedNamespaceIsNotConfined(t *testing.T) {
	c := &config.Kubernetes{EnforcedNamespaceLabel: "namespace", TrustedNamespaces: []string{"monitoring"}}
	require.Empty(t, enforcedLabel(c, "monitoring"))
	require.Equal(t, "namespace", enforcedLabel(c, "shop"))
}

func TestStateMetricsJob(t *testing.T) {
	for _, test := range []struct {
		settings          config.Kubernetes
		searched, scraped []string
	}{
		{config.Kubernetes{}, nil, []string{"kube-system", "metrics"}},
		{config.Kubernetes{Namespaces: []string{"shop"}}, []string{"kube-system", "metrics", "shop"}, []string{"kube-system", "metrics", "shop"}},
		{config.Kubernetes{Namespaces: []string{"shop"}, EnforcedNamespaceLabel: "namespace"}, []string{"kube-system", "metrics"}, []string{"kube-system", "metrics"}},
	} {
		test.settings.Scrape = []string{"kube-state-metrics"}
		test.settings.TrustedNamespaces = []string{"metrics"}
		job := jobsOf(t, BuiltIn(&test.settings)[0])[0]
		require.Equal(t, test.searched, job.ServiceDiscoveryConfigs[0].(*kubernetes.SDConfig).NamespaceDiscovery.Names, "namespaces with %+v", test.settings)
		require.Nil(t, job.HTTPClientConfig.Authorization, "the job must not send the server's token")
		require.True(t, job.HonorLabels)
		require.Empty(t, relabelTarget(t, job, "namespace=metrics pod_container_port_name=telemetry pod_phase=Running"))

		var scraped []string
		for _, namespace := range []string{"kube-system", "metrics", "metrics-2", "shop"} {
			if target := relabelTarget(t, job, "pod_container_port_name=http pod_phase=Running namespace="+namespace); target != "" {
				require.Equal(t, `http://host:80/metrics {instance="host:80", job="kube-state-metrics"}`, target)
				scraped = append(scraped, namespace)
			}
		}
		require.Equal(t, test.scraped, scraped, "%+v", test.settings)
	}
}
