package app

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestBuiltInAlertsIgnoreOtherServers raises the only true alert with a sample for a former address of the server.
//
//tier:long
func TestBuiltInAlertsIgnoreOtherServers(t *testing.T) {
	dir := t.TempDir()
	start := func() (f *fixture, addr string, stop func() error) {
		addr, stop = runServer(t, testConfig(t, dir, "alertmanagers", silentAlertmanager(t), "self-scrape-interval", "100ms"))
		return &fixture{t: t, url: "http://" + addr}, addr, stop
	}
	f, former, stop := start()
	f.await("/api/v1/status/own_series", "instance")
	require.NoError(t, stop())

	f, addr, _ := start()
	res, body := f.request("POST", "/api/v1/import/prometheus", fmt.Sprintf(`up{job="strandline"} 0
up{job="strandline",instance="test:9595"} 0
up{job="strandline",instance=%q,namespace="shop"} 0
strandline_read_only{job="app"} 1
`, addr))
	require.Equal(t, http.StatusNoContent, res.StatusCode, body)
	f.request("POST", "/api/v1/import/prometheus", fmt.Sprintf(`up{job="strandline",instance=%q} 0`, former))

	// The foreign series are older, so the evaluation that finds the last one could find them too.
	f.await("/api/v1/query?query="+url.QueryEscape(fmt.Sprintf(`ALERTS{alertname="StrandlineNodeDown",instance=%q}`, former)), `"value"`)
	_, body = f.request("GET", "/api/v1/query?query="+url.QueryEscape(`count(ALERTS{alertname="StrandlineNodeDown"})`), "")
	require.Contains(t, body, `,"1"]`)

	for group, want := range map[string]string{"strandline": `"result":[]`, "unknown": `"value"`} {
		view := fmt.Sprintf(`{"file": %q, "group": %q}`, selfAlertsFile, group)
		_, body = f.request("GET", "/api/v1/query?"+url.Values{"query": {"strandline_read_only == 1"}, "rule_view": {view}}.Encode(), "")
		require.Contains(t, body, want, group)
	}
}
