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

// remoteWriteFlags returns the flags for forwarding to a receiver that responds to all samples with a status.
func remoteWriteFlags(t *testing.T, status int) []string {
	return changingRemoteWriteFlags(t, func() int { return status })
}

// changingRemoteWriteFlags is remoteWriteFlags for a status that can change.
func changingRemoteWriteFlags(t *testing.T, status func() int) []string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		size, _ := io.Copy(io.Discard, r.Body)
		if code := status(); size > 1 || code != http.StatusBadRequest { // An empty request has no invalid samples.
			w.WriteHeader(code)
		}
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, file, fmt.Sprintf("remote_write: [{name: test, url: %q}]\n", server.URL))
	return []string{"--config.file", file, "--remote-write"}
}

// provokeRemoteWrite makes the receiver respond with a status until the alert fires. It first waits for an earlier
// symptom, because the threshold of an alert can take longer than one wait.
func provokeRemoteWrite(t *testing.T, d *drill, status int64, symptom string) {
	var current atomic.Int64
	current.Store(http.StatusNoContent)
	d.single(t, t.TempDir(), changingRemoteWriteFlags(t, func() int { return int(current.Load()) })...)
	current.Store(status)
	d.sees(t, symptom)
	d.fires(t)
	current.Store(http.StatusNoContent)
}

func failRemoteWrite(t *testing.T, d *drill) {
	provokeRemoteWrite(t, d, http.StatusServiceUnavailable, "strandline_remote_write_lag_seconds > 30")
}

func rejectRemoteWrite(t *testing.T, d *drill) {
	provokeRemoteWrite(t, d, http.StatusBadRequest, "strandline_remote_write_rejected_samples_total > 0")
}
