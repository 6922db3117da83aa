package e2e

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/tenants"
)

// send returns the status and the body of the response. Headers are pairs of names and values.
func (c call) send(t *testing.T, base string, headers ...string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+c.path, strings.NewReader(c.body))
	require.NoError(t, err)
	if c.body != "" {
		req.Method = http.MethodPost
		req.Header.Set("Content-Type", c.kind)
	}
	if c.kind == "application/x-protobuf" {
		req.Header.Set("Content-Encoding", "snappy")
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	return res.StatusCode, string(body)
}

// writesOf returns a write of the series name{label="value"} in each protocol.
func writesOf(t *testing.T, name, label, value string) []call {
	now := time.Now().UnixMilli()
	return []call{
		packed(t, "/api/v1/write", &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{{
			Labels: []prompb.Label{{Name: label, Value: value}, {Name: "__name__", Value: name}}, Samples: []prompb.Sample{{Timestamp: now, Value: 1}}}}}),
		packed(t, "/prometheus/api/v1/write", &writev2.Request{Symbols: []string{"", "__name__", name, label, value},
			Timeseries: []writev2.TimeSeries{{LabelsRefs: []uint32{1, 2, 3, 4}, Samples: []writev2.Sample{{Timestamp: now, Value: 1}}}}}),
		{"/write", "text/plain", fmt.Sprintf("%s,%s=%s value=1\n", name, label, value)},
		{"/api/v1/import", "text/plain", fmt.Sprintf("%s{%s=%q} 1\n", name, label, value)},
		{"/metrics/job/j", "text/plain", fmt.Sprintf("%s{%s=%q} 1\n", name, label, value)},
		{"/otlp/v1/metrics", "application/json", fmt.Sprintf(`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":%q,"gauge":{"dataPoints":[
			{"asDouble":1,"timeUnixNano":"%d","attributes":[{"key":%q,"value":{"stringValue":%q}}]}]}}]}]}]}`, name, now*1e6, label, value)},
	}
}

func TestScopedWrites(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "config.yml")
	write(t, file, fmt.Sprintf(`
tenant-label: tenant
tokens:
  - {name: shop, sha256: %x, role: write, team: shop, scope: ['{ns="shop"}']}
  - {name: all, sha256: %x, role: admin}
write-relabel-configs:
  - {source_labels: [move], regex: (.+), target_label: ns}
  - {source_labels: [tenant, __name__], regex: 'a;debug', action: drop}
`, sha256.Sum256([]byte("shop")), sha256.Sum256([]byte("all"))))
	s := serveInProcess(t, t.TempDir(), "--config", file)
	send := func(c call, token, params string, want int, headers ...string) string {
		t.Helper()
		c.path += params
		code, body := c.send(t, s.base, append(headers, "Authorization", "Bearer "+token)...)
		require.Equal(t, want/100, code/100, "%s: %s", c.path, body)
		return body
	}
	values := func(metric, label string, headers ...string) string {
		return send(call{path: "/prometheus/api/v1/label/" + label + "/values?match[]=" + metric}, "all", "", 200, headers...)
	}
	for i := range writesOf(t, "m", "a", "b") {
		name := fmt.Sprint("m", i)
		of := func(label, value string) call { return writesOf(t, name, label, value)[i] }
		send(of("ns", "bank"), "all", "", 200) // It is then known by its raw bytes.
		for _, outside := range []call{of("ns", "bank"), of("move", "bank")} {
			body := send(outside, "shop", "", 400)
			require.Contains(t, body, "outside the scope")
			require.Contains(t, body, name)
		}
		send(of("a", "b"), "shop", "?extra_label=ns=bank", 400)
		send(of("a", "b"), "shop", "?extra_filters[]="+url.QueryEscape(`{a="c"}`), 400)
		send(of("tenant", "b"), "shop", "", 400, "X-Scope-OrgID", "a")
		send(of("a", "b"), "shop", "", 200, "THANOS-TENANT", "a")
		send(of("ns", "bank"), "all", "?extra_label=ns=first&extra_label=ns=proxy", 200, "X-Scope-OrgID", "b")
		send(writesOf(t, "debug", "a", "b")[i], "all", "", 200, "X-Scope-OrgID", "a")

		require.Contains(t, values(name, "ns"), `["bank","proxy","shop"]`)
		require.Contains(t, values(name, "ns", "X-Scope-OrgID", "a"), `["shop"]`)
		require.Contains(t, values(name, "tenant", "X-Scope-OrgID", "a|b"), `["a","b"]`)
		require.Contains(t, values(name, "move"), `[]`)
	}
	require.Contains(t, values("debug", "tenant"), `[]`)
	require.NotContains(t, send(call{path: "/api/v1/export?match[]=m0&extra_label=ns=shop"}, "all", "", 200), "bank")
	send(call{path: "/api/v1/status/flags?extra_label=ns=shop"}, "all", "", 403)

	send(call{"/write?db=secret", "text/plain", "m value=1"}, "all", "", 200)
	send(call{"/write?db=own", "text/plain", "m value=1"}, "shop", "", 200)
	require.Contains(t, send(call{path: "/query?q=SHOW+DATABASES"}, "shop", "", 200), `[["own"]]`)

	await(t, "the usage of the team", func() error { // one series per protocol, m, and push_time_seconds of the accepted push
		const want = `strandline_usage_series{kind="team",name="shop"} 8`
		if !strings.Contains(send(call{path: "/metrics"}, "all", "", 200), want+"\n") {
			return fmt.Errorf("no %s", want)
		}
		return nil
	})
}

func TestTenantLimitsInCluster(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "config.yml")
	write(t, file, "tenant-label: tenant\ntenant-limits: [{tenant: few, max-series: 3}, {tenant: slow, max-samples: 0.001}]\n")
	c := newTrioInProcess(t, func(string) []string { return []string{"--config", file} })
	importAs := func(node int, tenant, body string) (int, string) {
		return call{"/api/v1/import?format=prometheus", "text/plain", body}.send(t, c.nodes[node].base, "X-Scope-OrgID", tenant)
	}
	others := "" // An empty shard of a cluster accepts its first series despite any limit.
	for i := range 200 {
		others += fmt.Sprintf("other%d 1\n", i)
	}
	code, _ := call{"/api/v1/import", "text/plain", others}.send(t, c.nodes[0].base)
	require.Equal(t, 204, code)
	for i := range c.nodes {
		code, body := importAs(i, "few", fmt.Sprintf("m%d 1\n", i))
		require.Equal(t, 204, code, body)
	}
	for i, n := range c.nodes {
		awaitValue(t, n.base, `count({tenant="few"})`, "3")
		code, body := importAs(i, "few", "m0 2\nother 1\n")
		require.Equal(t, 400, code)
		require.Contains(t, body, "raise tenant-limits")
		await(t, "the usage", func() error {
			var rows []tenants.Usage
			err := getJSON(t.Context(), n.base+"/api/v1/status/usage", &rows)
			if err == nil && (len(rows) != 1 || rows[0].Name != "few" || rows[0].Series != 3 || rows[0].SamplesPerSecond == 0) {
				err = fmt.Errorf("got %+v", rows)
			}
			return err
		})
	}

	code, _ = importAs(0, "slow", "a 1\nb 1\n")
	require.Equal(t, 204, code)
	for i := range c.nodes {
		await(t, "the rate limit", func() error {
			if code, body := importAs(i, "slow", "# no samples\n"); code != 503 || !strings.Contains(body, "max-samples") {
				return fmt.Errorf("node %d: %d %s", i, code, body)
			}
			return nil
		})
	}
	code, _ = importAs(1, "few", "m0 3\n")
	require.Equal(t, 204, code)
}

// TestTenantClients sends the same series from four tenants, with real senders and a real proxy.
//
//tier:peers
func TestTenantClients(t *testing.T) {
	t.Parallel()
	s, dir, proxy := serveInProcess(t, t.TempDir(), "--tenant-label=team"), t.TempDir(), freeAddr(t)
	file := func(name, format string, args ...any) string {
		write(t, filepath.Join(dir, name), fmt.Sprintf(format, args...))
		return filepath.Join(dir, name)
	}
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "m 1") }))
	t.Cleanup(target.Close)
	scrape := fmt.Sprintf("scrape_configs: [{job_name: j, scrape_interval: 1s, static_configs: [{targets: [%q]}]}]\n", target.Listener.Addr())
	vmauth := start(t, needVictoria(t, "vmauth"), "-httpListenAddr="+proxy, "-auth.config="+file("vmauth.yml", `users:
- {username: a, password: p, url_prefix: "%[1]s?extra_label=team=a"}
- {username: b, password: p, url_prefix: "%[1]s/prometheus", headers: ["X-Scope-OrgID: b"]}
- {username: filtered, password: p, url_prefix: "%[1]s?extra_filters[]=%s"}
`, s.base, url.QueryEscape(`{team=~"c|d"}`)))
	awaitReady(t, vmauth, "http://"+proxy+"/health")
	for _, user := range []string{"a", "b"} {
		start(t, needVictoria(t, "vmagent"), "-promscrape.config="+file("scrape.yml"+user, "%s", scrape), "-remoteWrite.url=http://"+proxy+"/api/v1/write",
			"-remoteWrite.basicAuth.username="+user, "-remoteWrite.basicAuth.password=p", "-remoteWrite.tmpDataPath="+t.TempDir(),
			"-httpListenAddr="+freeAddr(t), "-remoteWrite.flushInterval=200ms")
	}
	start(t, needPrometheus(t), "--storage.tsdb.path="+t.TempDir(), "--web.listen-address="+freeAddr(t), "--config.file="+file("prometheus.yml", `%sremote_write:
- {url: "%[2]s/api/v1/push", headers: {X-Scope-OrgID: c}, queue_config: {batch_send_deadline: 200ms}}
- {url: "%[2]s/api/v1/receive", headers: {THANOS-TENANT: d}, queue_config: {batch_send_deadline: 200ms}, protobuf_message: io.prometheus.write.v2.Request}
`, scrape, s.base))

	awaitValue(t, s.base, "count(m)", "4")
	for user, want := range map[string]string{"a": `["a"]`, "b": `["b"]`, "filtered": `["c","d"]`} {
		base := "http://" + user + ":p@" + proxy
		_, body := call{path: "/api/v1/label/team/values"}.send(t, base)
		require.Contains(t, body, want)
		// The client cannot replace the restriction of the proxy.
		_, body = call{"/api/v1/series", "application/x-www-form-urlencoded", `match[]={team="c"}&extra_label=team=c&extra_filters={team="c"}`}.send(t, base)
		require.Equal(t, user == "filtered", strings.Contains(body, `"team":"c"`), body)
	}
}
