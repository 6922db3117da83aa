package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
)

// remoteWriteFlags returns the flags for forwarding to a receiver that responds to all requests with a status.
func remoteWriteFlags(t *testing.T, status int) []string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, file, fmt.Sprintf("remote_write: [{name: test, url: %q}]\n", server.URL))
	return []string{"--config.file", file, "--remote-write"}
}

func failRemoteWrite(t *testing.T, d *drill) {
	d.single(t, t.TempDir(), remoteWriteFlags(t, http.StatusServiceUnavailable)...)
	d.fires(t)
}

func rejectRemoteWrite(t *testing.T, d *drill) {
	d.single(t, t.TempDir(), remoteWriteFlags(t, http.StatusBadRequest)...)
	d.fires(t)
}
