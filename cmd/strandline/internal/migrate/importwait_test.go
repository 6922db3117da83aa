package migrate

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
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
