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

// remoteWriteFlags returns the flags for forwarding to a receiver that responds to all requests with a status.
func remoteWriteFlags(t *testing.T, status int) []string {
	return changingRemoteWriteFlags(t, func() int { return status })
}

// changingRemoteWriteFlags is remoteWriteFlags for a status that can change.
func changingRemoteWriteFlags(t *testing.T, status func() int) []string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(status())
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, file, fmt.Sprintf("remote_write: [{name: test, url: %q}]\n", server.URL))
	return []string{"--config.file", file, "--remote-write"}
}

// provokeRemoteWrite makes the receiver respond with a status until the alert fires.
func provokeRemoteWrite(t *testing.T, d *drill, status int64) {
	var current atomic.Int64
	current.Store(http.StatusNoContent)
	d.single(t, t.TempDir(), changingRemoteWriteFlags(t, func() int { return int(current.Load()) })...)
	current.Store(status)
	d.fires(t)
	current.Store(http.StatusNoContent)
}

func failRemoteWrite(t *testing.T, d *drill) {
	provokeRemoteWrite(t, d, http.StatusServiceUnavailable)
}

func rejectRemoteWrite(t *testing.T, d *drill) {
	provokeRemoteWrite(t, d, http.StatusBadRequest)
}
