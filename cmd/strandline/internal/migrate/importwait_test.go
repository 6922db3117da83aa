package migrate

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
	"github.com/strandline-db/strandline/server/ingest"
)

// serveLimits returns the client of a server whose limits must all be read. It lacks all other routes.
func serveLimits(t *testing.T, limits ...forward.ImportLimit) *client.Client {
	unread := make(chan forward.ImportLimit, len(limits))
	for _, limit := range limits {
		unread <- limit
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != forward.ImportLimitPath || len(unread) == 0 {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		assert.NoError(t, json.NewEncoder(w).Encode(map[string]any{"status": "success", "data": <-unread}))
	}))
	t.Cleanup(func() {
		server.Close()
		assert.Empty(t, unread)
	})
	return &client.Client{URL: server.URL}
}

func TestImportWaitsForForwarding(t *testing.T) {
	const maxT = 1000
	for name, c := range map[string]struct {
		limits []forward.ImportLimit
		end    int64
	}{
		"older server":     {nil, maxT},
		"no receiver":      {[]forward.ImportLimit{{Now: 500}}, maxT},
		"before an outage": {[]forward.ImportLimit{{Applies: true, End: maxT, Now: 1e9}}, maxT},
		"up to now":        {[]forward.ImportLimit{{Applies: true, End: 400, Now: 500}, {Applies: true, End: 500, Now: 600}}, 500},
	} {
		t.Run(name, func(t *testing.T) {
			m := &importer{ImportOptions: &ImportOptions{Destination: serveLimits(t, c.limits...)}, console: Console{Err: io.Discard}}
			end, err := m.awaitForwarding(t.Context(), maxT)
			require.NoError(t, err)
			require.Equal(t, c.end, end)
		})
	}
}

func TestImportFailsWhileForwardingIsBehind(t *testing.T) {
	o := &ImportOptions{From: serveLimits(t), Destination: serveLimits(t, forward.ImportLimit{Applies: true, End: 1000, Now: 1e9})}
	require.ErrorContains(t, Import(t.Context(), Console{Out: io.Discard, Err: io.Discard}, o), "retry when it has caught up")
}

// Forwarding is behind, so an import that must wait fails instead.
func TestFileWaitsOnlyForItsOwnRecentTimestamps(t *testing.T) {
	limit := forward.ImportLimit{Applies: true, End: 1_650_000_000_000, Now: 1_750_000_000_000}
	for _, c := range []struct {
		format, text string
		waits        bool
	}{
		{"csv", "time,m\n2024-01-01T00:00:00Z,1.5\n", true},
		{"csv", "time,m\n2020-01-01T00:00:00Z,1.5\n", false},
		{"influx", "m value=1 1700000000000000000\n", true},
		{"influx", "m value=1 1600000000\nn value=1\n", false},
		{"openmetrics", "m 1 1700000000\n# EOF\n", true},
		{"prometheus", "m 1 1700000000000\nn 1\n", true},
		{"prometheus", "m 1 1600000000000\nn 1\n", false},
		{"prometheus", "m 1\n", false},
	} {
		var written, ready atomic.Bool
		mux := http.NewServeMux()
		mux.HandleFunc(forward.ImportLimitPath, func(w http.ResponseWriter, _ *http.Request) {
			if !ready.Swap(true) {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			assert.NoError(t, json.NewEncoder(w).Encode(map[string]any{"status": "success", "data": limit}))
		})
		mux.HandleFunc("/write", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
		mux.HandleFunc("/api/v1/write", func(w http.ResponseWriter, _ *http.Request) {
			written.Store(true)
			w.Header().Set("X-Prometheus-Remote-Write-Samples-Written", "0")
			w.WriteHeader(http.StatusNoContent)
		})
		server := httptest.NewServer(mux)
		t.Cleanup(server.Close)
		err := Import(t.Context(), Console{In: strings.NewReader(c.text), Out: io.Discard, Err: io.Discard}, &ImportOptions{
			Source: "-", Format: c.format, From: &client.Client{}, Destination: &client.Client{URL: server.URL},
			CheckFormat: func(ingest.Format) error { return nil },
		})
		if c.waits {
			assert.ErrorContains(t, err, "retry when it has caught up", c.text)
		} else {
			assert.NoError(t, err, c.text)
		}
		assert.Equal(t, !c.waits, written.Load(), "samples were written: %s", c.text)
	}
}

func TestImportReportsThatForwardingLimitsItsEnd(t *testing.T) {
	var notes strings.Builder
	o := &ImportOptions{From: serveLimits(t), Destination: serveLimits(t, forward.ImportLimit{Applies: true, End: 1000, Now: 1000})}
	require.Error(t, Import(t.Context(), Console{Out: io.Discard, Err: &notes}, o), "the source has no routes")
	require.Contains(t, notes.String(), "samples after "+previewTime(1000)+" are not imported")
}
