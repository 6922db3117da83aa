package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
)

// provokeRemoteWrite forwards to a receiver that responds with a status until the alert fires.
func provokeRemoteWrite(t *testing.T, d *drill, status int) {
	var failing atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if failing.Load() {
			w.WriteHeader(status)
		}
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, file, fmt.Sprintf("remote_write: [{name: test, url: %q}]\n", server.URL))
	d.single(t, t.TempDir(), "--config.file", file, "--remote-write")
	failing.Store(true)
	d.fires(t)
	failing.Store(false)
}

func failRemoteWrite(t *testing.T, d *drill) {
	provokeRemoteWrite(t, d, http.StatusServiceUnavailable)
}

func rejectRemoteWrite(t *testing.T, d *drill) {
	provokeRemoteWrite(t, d, http.StatusBadRequest)
}
