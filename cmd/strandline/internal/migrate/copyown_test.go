package migrate

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/remotedata"
)

func TestOwnSeriesAreThoseOfRulesAndTargets(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"status":"success","data":%s}`, map[string]string{
			"/api/v1/rules":   `{"groups":[{"rules":[{"name":"recorded","type":"recording"},{"name":"Alert","type":"alerting"}]}]}`,
			"/api/v1/targets": `{"activeTargets":[{"labels":{"job":"node","instance":"a"}}]}`,
		}[r.URL.Path])
	}))
	defer server.Close()
	isOwn := copier{&CopyOptions{}}.ownSeries(t.Context(), &sampleSource{Server: &remotedata.Server{}, client: &client.Client{URL: server.URL}})
	require.True(t, isOwn(labels.FromStrings("__name__", "recorded")))
	require.True(t, isOwn(labels.FromStrings("__name__", "ALERTS_FOR_STATE")))
	require.True(t, isOwn(labels.FromStrings("__name__", "up", "job", "node", "instance", "a")))
	require.False(t, isOwn(labels.FromStrings("__name__", "up", "job", "node", "instance", "b")))
	require.False(t, isOwn(labels.FromStrings("__name__", "Alert")))
}
