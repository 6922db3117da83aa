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
	listProbesWithFault(t, d, http.StatusForbidden, "")
}

func applyInvalidProbe(t *testing.T, d *drill) {
	listProbesWithFault(t, d, http.StatusOK, `{"apiVersion": "monitoring.coreos.com/v1", "kind": "Probe", "metadata": {"namespace": "a", "name": "b"}}`)
}

// listProbesWithFault starts an API server that temporarily lists Probes with the given status and items.
func listProbesWithFault(t *testing.T, d *drill, status int, items string) {
	var faulty atomic.Bool
	const list = `{"apiVersion": "v1", "kind": "List", "items": [%s]}`
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch query := r.URL.Query(); {
		case query.Has("sendInitialEvents"): // the client falls back to a list
			w.WriteHeader(http.StatusBadRequest)
		case query.Has("watch"): // ends immediately, so that the client lists again
		case faulty.Load() && strings.HasSuffix(r.URL.Path, "/probes"):
			w.WriteHeader(status)
			fmt.Fprintf(w, list, items)
		default:
			fmt.Fprintf(w, list, "")
		}
	}))
	t.Cleanup(api.Close)
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	write(t, kubeconfig, fmt.Sprintf("{current-context: a, contexts: [{name: a, context: {cluster: a}}], clusters: [{name: a, cluster: {server: %q}}]}", api.URL))
	d.single(t, t.TempDir(), "--kubernetes-objects", "--kubernetes-kubeconfig", kubeconfig)
	faulty.Store(true)
	d.fires(t)
	faulty.Store(false)
}
