package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

func TestRolloutExplainsRejectedToken(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprint(w, `{"status": "error", "errorType": "unauthorized", "error": "invalid token"}`)
	}))
	defer server.Close()
	_, err := (&rolloutAPI{client.Client{URL: server.URL}}).Status(t.Context())
	require.ErrorContains(t, err, "the running pods reject the admin token of this revision")
}
