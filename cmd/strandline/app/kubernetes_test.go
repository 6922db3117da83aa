package app

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// fakeAPIServer serves the namespace shop. It starts with one invalid ServiceMonitor, forbids
// PodMonitors, and has one Secret and one pod, which matches any selector. kube-system has no pods.
type fakeAPIServer struct {
	t      *testing.T
	events map[string]chan string // for watches, by resource
	flags  []string               // settings that connect a server to it
}

// startFakeAPIServer starts a fakeAPIServer whose pod listens on a port of the loopback address.
func startFakeAPIServer(t *testing.T, podPort string) *fakeAPIServer {
	f := &fakeAPIServer{t: t, events: map[string]chan string{}}
	for _, resource := range []string{"servicemonitors", "probes", "scrapeconfigs", "prometheusrules"} {
		f.events[resource] = make(chan string, 10)
	}
	f.send("ADDED", "ServiceMonitor", "classy", "scrapeClass: a")
	responses := map[string]string{
		"login": `{"apiVersion": "v1", "kind": "Secret", "data": {"token": "aHVudGVyMg=="}}`,
		"pods": `{"apiVersion": "v1", "kind": "PodList", "items": [{"metadata": {"namespace": "shop", "name": "web-0", "labels": {"app.kubernetes.io/name": "kube-state-metrics"}},
			"spec": {"containers": [{"name": "app", "ports": [{"name": "http", "containerPort": ` + podPort + `}]}]}, "status": {"phase": "Running", "podIP": "127.0.0.1"}}]}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		systemPods := strings.HasSuffix(r.URL.Path, "/namespaces/kube-system/pods")
		inShop := strings.Contains(r.URL.Path, "/namespaces/shop/") || !strings.Contains(r.URL.Path, "/namespaces/")
		permitted := systemPods || inShop
		switch name, query := path.Base(r.URL.Path), r.URL.Query(); {
		case systemPods && !query.Has("watch"):
			fmt.Fprint(w, `{"apiVersion": "v1", "kind": "PodList", "items": []}`)
		case !permitted, name == "podmonitors", f.events[name] != nil && query.Get("labelSelector") != "team=a":
			w.WriteHeader(http.StatusForbidden)
		case query.Has("sendInitialEvents"): // the client falls back to a list
			w.WriteHeader(http.StatusBadRequest)
		case query.Has("watch"):
			f.serveWatch(w, r, f.events[name])
		case f.events[name] != nil:
			fmt.Fprint(w, `{"apiVersion": "v1", "kind": "List", "items": []}`)
		case responses[name] != "":
			fmt.Fprint(w, responses[name])
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	t.Cleanup(server.Close)
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, os.WriteFile(kubeconfig, fmt.Appendf(nil,
		"{current-context: a, contexts: [{name: a, context: {cluster: a}}], clusters: [{name: a, cluster: {server: %q}}]}", server.URL), 0o600))
	f.flags = []string{"kubernetes-kubeconfig", kubeconfig, "kubernetes-objects", "true", "kubernetes-namespaces", "shop", "kubernetes-selector", "team=a"}
	return f
}

func (*fakeAPIServer) serveWatch(w http.ResponseWriter, r *http.Request, events <-chan string) {
	for {
		w.(http.Flusher).Flush()
		select {
		case event := <-events:
			fmt.Fprintln(w, event)
		case <-r.Context().Done():
			return
		}
	}
}

// send sends a watch event. spec has the fields of a YAML flow mapping.
func (f *fakeAPIServer) send(event, kind, name, spec string) {
	version := "v1"
	if kind == "ScrapeConfig" {
		version = "v1alpha1"
	}
	text, err := yaml.YAMLToJSON(fmt.Appendf(nil,
		"{type: %s, object: {apiVersion: monitoring.coreos.com/%s, kind: %s, metadata: {namespace: shop, name: %s}, spec: {%s}}}", event, version, kind, name, spec))
	require.NoError(f.t, err)
	f.events[strings.ToLower(kind)+"s"] <- string(text)
}

func TestKubernetesObjects(t *testing.T) {
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "Bearer hunter2" {
			fmt.Fprint(w, "probe_success 1\n")
		}
	}))
	t.Cleanup(exporter.Close)
	cluster := startFakeAPIServer(t, "0")
	f := startFixture(t, cluster.flags...)
	cluster.send("ADDED", "Probe", "site", fmt.Sprintf(
		"interval: 200ms, prober: {url: %q}, bearerTokenSecret: {name: login, key: token}, targets: {staticConfig: {static: [a]}}", exporter.Listener.Addr()))
	cluster.send("ADDED", "PrometheusRule", "good", "groups: [{name: g, interval: 1s, rules: [{record: copied, expr: probe_success}]}]")
	cluster.send("ADDED", "PrometheusRule", "bad", "groups: [{name: g, rules: [{record: r, expr: 'sum('}]}]")

	// Invalid objects and a failing watch affect neither the other objects nor the files.
	f.await("/api/v1/query?query=copied", `"instance":"a","job":"probe/shop/site","namespace":"shop"`)
	f.await("/api/v1/query?query=scraped*on()one", `"1"`)
	f.await("/api/v1/kubernetes/objects", `"name":"bad","error":"group \"g\", rule 1, \"r\": could not parse expression`)
	f.await("/metrics", `strandline_kubernetes_object_invalid{kind="ServiceMonitor",name="classy",namespace="shop",reason="unsupported_field"} 1`)
	f.await("/api/v1/notifications", "2 objects are invalid")
	f.await("/api/v1/notifications", "cannot watch PodMonitor objects in shop")
	f.await("/metrics", "strandline_kubernetes_api_failing 1")
	_, text := f.request("GET", "/api/v1/scrape_pools/config?scrapePool=probe/shop/site", "")
	require.Contains(t, text, "authorization")
	require.NotContains(t, text, "hunter2")

	res, _ := f.request("POST", "/-/reload", "")
	require.Equal(t, http.StatusOK, res.StatusCode)
	_, text = f.request("GET", "/api/v1/scrape_pools", "")
	require.Contains(t, text, `["probe/shop/site","test"]`, "a reload keeps the objects")

	cluster.send("MODIFIED", "PrometheusRule", "bad", "groups: [{name: g, interval: 1s, rules: [{record: repaired, expr: 7}]}]")
	cluster.send("DELETED", "Probe", "site", "")
	f.await("/api/v1/query?query=repaired", `"7"`)
	f.await("/api/v1/scrape_pools", `["test"]`)
	f.await("/api/v1/notifications", "1 object is invalid")

	large := `{record: r, expr: "up{` + strings.Repeat("a='', ", 13_000) + `}"}`
	cluster.send("MODIFIED", "PrometheusRule", "bad", "groups: [{name: g, rules: ["+large+", "+large+"]}]")
	f.await("/api/v1/kubernetes/objects", `"name":"bad","error":"group \"g\": the group is too large from rule 2 on`)
	cluster.send("MODIFIED", "PrometheusRule", "bad", "groups: [{name: g, interval: 1ms, rules: [{record: r, expr: up}]}]")
	f.await("/api/v1/kubernetes/objects", `"name":"bad","error":"group \"g\": interval is 1ms, and the minimum is 1s"`)
	f.await("/api/v1/rules", `"name":"copied"`)
	f.await("/api/v1/kubernetes/objects", "the last valid version is used")
	_, text = f.request("GET", "/api/v1/rules", "")
	require.Contains(t, text, `"name":"repaired"`, "a bad edit keeps the working version")
}

func TestKubernetesDiscoveryInFile(t *testing.T) {
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "from_pod 1\n") }))
	t.Cleanup(exporter.Close)
	cluster := startFakeAPIServer(t, strings.TrimPrefix(exporter.URL, "http://127.0.0.1:"))
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `scrape_configs:
- job_name: pods
  scrape_interval: 200ms
  fallback_scrape_protocol: PrometheusText0.0.4
  kubernetes_sd_configs: [{role: pod, kubeconfig_file: %q, namespaces: {names: [shop]}}]
  relabel_configs: [{source_labels: [__meta_kubernetes_pod_name], target_label: pod}]
`, cluster.flags[1]), 0o600))
	addr, _ := runServer(t, testConfig(t, t.TempDir(), "scrape-config", file))
	(&fixture{t: t, url: "http://" + addr}).await("/api/v1/query?query=from_pod", `"pod":"web-0"`)
}
