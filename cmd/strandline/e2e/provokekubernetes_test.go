package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

func denyKubernetesAccess(t *testing.T, d *drill) {
	listWithFault(t, d, "probes", http.StatusForbidden, "")
}

func applyInvalidProbe(t *testing.T, d *drill) {
	listWithFault(t, d, "probes", http.StatusOK, `{"apiVersion": "monitoring.coreos.com/v1", "kind": "Probe", "metadata": {"namespace": "a", "name": "b"}}`)
}

func runStateMetricsElsewhere(t *testing.T, d *drill) {
	const pod = `{"apiVersion": "v1", "kind": "Pod",
		"metadata": {"namespace": "shop", "name": "a", "labels": {"app.kubernetes.io/name": "kube-state-metrics"}},
		"spec": {"containers": [{"name": "a", "ports": [{"name": "http", "containerPort": 1}]}]},
		"status": {"phase": "Running", "podIP": "127.0.0.1"}}`
	listWithFault(t, d, "pods", http.StatusOK, pod, "--kubernetes-scrape=kube-state-metrics")
}

// listWithFault starts an API server that temporarily lists a resource with the given status and items.
func listWithFault(t *testing.T, d *drill, resource string, status int, items string, flags ...string) {
	var faulty atomic.Bool
	list := `{"apiVersion": "v1", "kind": "List", "items": [%s]}`
	if resource == "pods" {
		list = strings.Replace(list, "List", "PodList", 1)
	}

	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch query := r.URL.Query(); {
		case query.Has("sendInitialEvents"): // the client falls back to a list
			w.WriteHeader(http.StatusBadRequest)
		case query.Has("watch"): // ends immediately, so that the client lists again
		case faulty.Load() && strings.HasSuffix(r.URL.Path, "/"+resource):
			w.WriteHeader(status)
			fmt.Fprintf(w, list, items)
		default:
			fmt.Fprintf(w, list, "")
		}
	}))
	t.Cleanup(api.Close)
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	write(t, kubeconfig, fmt.Sprintf("{current-context: a, contexts: [{name: a, context: {cluster: a}}], clusters: [{name: a, cluster: {server: %q}}]}", api.URL))
	d.single(t, t.TempDir(), append(flags, "--kubernetes-objects", "--kubernetes-kubeconfig", kubeconfig)...)
	faulty.Store(true)
	d.fires(t)
	faulty.Store(false)
}
