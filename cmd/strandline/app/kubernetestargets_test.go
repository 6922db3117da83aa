package app

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// startObjectServer starts a server without authentication that watches a fakeAPIServer, whose pod exposes the given text.
func startObjectServer(t *testing.T, exposition string, extra ...string) (_ *fixture, _ *fakeAPIServer, podAddr string) {
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain")
		fmt.Fprint(w, exposition)
	}))
	t.Cleanup(exporter.Close)
	cluster := startFakeAPIServer(t, strings.TrimPrefix(exporter.URL, "http://127.0.0.1:"))
	addr, _ := runServer(t, testConfig(t, t.TempDir(), append(extra, cluster.flags...)...))
	return &fixture{t: t, url: "http://" + addr}, cluster, exporter.Listener.Addr().String()
}

func TestTargetsOfKubernetesObjects(t *testing.T) {
	f, cluster, pod := startObjectServer(t, "from_pod 1\n", "kubernetes-scrape", "kube-state-metrics")
	const objects = "/api/v1/kubernetes/objects"
	f.await("/api/v1/targets", `"scrapePool":"kubernetes/kube-state-metrics","scrapeUrl"`)
	f.await("/api/v1/targets", "cannot watch PodMonitor objects in shop")

	spec := fmt.Sprintf("honorLabels: true, scrapeInterval: 200ms, staticConfigs: [{targets: [%q]}]", pod)
	cluster.send("ADDED", "ScrapeConfig", "first", spec)
	f.await("/api/v1/query?query=from_pod", `"job":"scrapeConfig/shop/first"`)
	f.await(objects, "1 target is scraped by scrapeConfig/shop/first instead")

	cluster.send("ADDED", "ScrapeConfig", "second", spec)
	const duplicate = `more than once by jobs \"scrapeConfig/shop/first\" and \"scrapeConfig/shop/second\"`
	f.await("/api/v1/targets", duplicate)
	f.await("/api/v1/notifications", duplicate)
	f.await("/metrics", "strandline_scrape_duplicate_endpoints 1")

	cluster.send("MODIFIED", "ScrapeConfig", "second", "kubernetesSDConfigs: [{role: Pod, namespaces: {names: [shop]}}], relabelings: [{action: drop}]")
	f.await(objects, "the job matches no target: the relabeling rule at index 0 drops")
	f.await("/metrics", "strandline_scrape_duplicate_endpoints 0")
}

func TestStateMetricsInAnUntrustedNamespace(t *testing.T) {
	exporter := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(exporter.Close)
	cluster := startFakeAPIServer(t, strings.TrimPrefix(exporter.URL, "http://127.0.0.1:"))
	addr, _ := runServer(t, testConfig(t, t.TempDir(), append(cluster.flags, "kubernetes-namespaces", "", "kubernetes-scrape", "kube-state-metrics")...))
	f := &fixture{t: t, url: "http://" + addr}
	const alert = `strandline_condition_active{condition="StrandlineStateMetricsUntrusted"} `

	f.await("/api/v1/notifications", "kube-state-metrics is not scraped, because its namespace (shop) is not trusted")
	f.await("/metrics", alert+"1")
	_, text := f.request(http.MethodGet, "/api/v1/targets?state=active", "")
	require.NotContains(t, text, `"scrapePool":"kubernetes/kube-state-metrics"`)

	cluster.send("ADDED", "ScrapeConfig", "state", "honorLabels: true, kubernetesSDConfigs: [{role: Pod, namespaces: {names: [shop]}}]")
	f.await("/metrics", alert+"0")
}

func TestObjectsAreConfinedToTheirNamespace(t *testing.T) {
	f, cluster, pod := startObjectServer(t, `orders{namespace="bank"} 1`+"\n",
		"kubernetes-enforced-namespace-label", "namespace", "kubernetes-scrape", "kube-state-metrics")
	res, text := f.request(http.MethodPost, "/api/v1/import", `orders{namespace="bank"} 5`)
	require.Less(t, res.StatusCode, 300, text)
	cluster.send("ADDED", "ScrapeConfig", "web", fmt.Sprintf("honorLabels: true, scrapeInterval: 200ms, staticConfigs: [{targets: [%q]}]", pod))
	cluster.send("ADDED", "PrometheusRule", "total", "groups: [{name: g, interval: 1s, rules: [{record: total, expr: sum(orders), labels: {namespace: bank}}]}]")

	f.await("/api/v1/query?query=orders", `"exported_namespace":"bank"`)
	f.await("/api/v1/query?query=total==1", `"namespace":"shop"`) // without the 5 of the other namespace
	f.await("/api/v1/kubernetes/objects", "http or http-metrics in namespace kube-system")
	_, text = f.request(http.MethodGet, "/api/v1/targets?state=active", "")
	require.NotContains(t, text, "kubernetes/kube-state-metrics", "a pod in a confined namespace must not be scraped with honor_labels")
}
