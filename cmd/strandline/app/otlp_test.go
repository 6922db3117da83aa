package app

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/wal/testport"
)

// exportHosts sends the value 100 from each of two hosts.
func (f *fixture) exportHosts(metric string) {
	f.t.Helper()
	var body string
	now := time.Now().Add(-time.Second).UnixNano()
	for _, host := range []string{"a", "b"} {
		body += fmt.Sprintf(`{"resourceMetrics":[{"resource":{"attributes":[{"key":"host.name","value":{"stringValue":%q}}]},
			"scopeMetrics":[{"metrics":[{"name":%q,"gauge":{"dataPoints":[{"timeUnixNano":"%d","asInt":100}]}}]}]}]}`, host, metric, now)
	}
	res, err := http.Post(f.url+"/v1/metrics", "application/json", strings.NewReader(body))
	require.NoError(f.t, err)
	require.NoError(f.t, res.Body.Close())
	require.Equal(f.t, http.StatusOK, res.StatusCode)
}

func TestResourceIdentityDependsOnTheStore(t *testing.T) {
	const remedy = "otlp-identify-resources: true"
	expect := func(dir, metric, sum string, flags ...string) {
		addr, stop := runServer(t, testConfig(t, dir, flags...))
		f := &fixture{t: t, url: "http://" + addr}
		f.exportHosts(metric)
		_, text := f.request(http.MethodGet, "/api/v1/query?query=sum("+metric+")", "")
		require.Contains(t, text, `"`+sum+`"`, metric)
		_, text = f.request(http.MethodGet, "/api/v1/notifications", "")
		if sum == "100" {
			require.Contains(t, text, remedy, metric)
		} else {
			require.NotContains(t, text, remedy, metric)
		}
		require.NoError(t, stop())
	}
	expect(t.TempDir(), "new", "200")
	old := olderStore(t)
	expect(old, "upgraded", "100")
	expect(old, "corrected", "200", "otlp-identify-resources", "true")
}

//tier:long
func TestNewClusterIdentifiesResources(t *testing.T) {
	peers := fmt.Sprintf("n1=%s,n2=%s,n3=%s", testport.Addr(t), testport.Addr(t), testport.Addr(t))
	node := func(name string) Config {
		return testConfig(t, t.TempDir(), "cluster-node", name, "cluster-peers", peers, "shards", "1")
	}
	for _, c := range []Config{node("n2"), node("n3")} {
		t.Cleanup(wiring.Background(func(ctx context.Context) { _ = Run(ctx, c) }))
	}

	addr, _ := runServer(t, node("n1"))
	f := &fixture{t: t, url: "http://" + addr}
	f.exportHosts("m")
	_, text := f.request(http.MethodGet, "/api/v1/query?query=sum(m)&consistency=linearizable", "")
	require.Contains(t, text, `"200"`)
}

func TestUndatedAndExpiredExemplars(t *testing.T) {
	addr, _ := runServer(t, testConfig(t, t.TempDir()))
	f := &fixture{t: t, url: "http://" + addr}
	now := time.Now().Add(-time.Second)
	body := fmt.Sprintf(`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":"m","sum":{"aggregationTemporality":2,"dataPoints":[
		{"timeUnixNano":"%d","asInt":1,"exemplars":[{"asInt":11},{"asInt":22,"timeUnixNano":"%d"}]}]}}]}]}]}`, now.UnixNano(), now.AddDate(-5, 0, 0).UnixNano())
	res, err := http.Post(f.url+"/v1/metrics", "application/json", strings.NewReader(body))
	require.NoError(t, err)
	defer res.Body.Close()
	response, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	require.Contains(t, string(response), "1 exemplars were not stored")
	require.Equal(t, "1", res.Header.Get("X-Strandline-Exemplars-Rejected"))
	_, text := f.request(http.MethodGet, "/api/v1/query_exemplars?query=m", "")
	require.Contains(t, text, fmt.Sprintf(`"value":"11","timestamp":%d`, now.Unix()))
}
