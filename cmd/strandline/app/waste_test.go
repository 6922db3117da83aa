package app

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/config"
)

func TestDropsApplyToScrapesRulesAndOwnMetrics(t *testing.T) {
	f := startFixture(t, "self-scrape-interval", "1s")
	metrics := []string{"scraped", "one", "go_goroutines"}
	newer := func(metric string, than time.Time) string {
		return "/api/v1/query?query=" + url.QueryEscape(fmt.Sprintf("count(timestamp(%s) > %d)", metric, than.Unix()+1))
	}
	for _, m := range metrics {
		f.await(newer(m, time.Unix(0, 0)), "value")
		res, text := f.request("POST", "/api/v1/admin/drops?metric="+m, "")
		require.Equal(t, 200, res.StatusCode, text)
	}
	dropped := time.Now()
	for _, m := range []string{"up{job='test'}", "ALERTS", "go_threads"} { // These have the same sources.
		f.await(newer(m, dropped), "value")
	}
	for _, m := range metrics {
		_, text := f.request("GET", newer(m, dropped), "")
		require.Contains(t, text, `"result":[]`, m)
		f.request("DELETE", "/api/v1/admin/drops?metric="+m, "")
	}
	for _, m := range metrics {
		f.await(newer(m, dropped), "value")
	}
}

func TestDropAPI(t *testing.T) {
	audit := filepath.Join(t.TempDir(), "audit.log")
	file := fmt.Appendf(nil, `tokens: [{name: ann, sha256: "%x", role: admin}, {name: shop, sha256: "%x", role: read, scope: ['{namespace="shop"}']}]`,
		sha256.Sum256([]byte(fixtureToken)), sha256.Sum256([]byte("shop")))
	flags := testFlags(t.TempDir(), "audit-log", audit, "replica-label", "replica", "tenant-label", "tenant", "self-scrape-interval", "0")
	addr, _ := runServer(t, Config{Log: t.Output(), Settings: func() (*config.Config, error) { return config.Load(file, flags) }})
	f := &fixture{t: t, url: "http://" + addr}
	expect := func(request string, status int, want string) {
		t.Helper()
		method, target, _ := strings.Cut(request, " ")
		res, text := f.request(method, "/api/v1/"+target, "")
		require.Equal(t, status, res.StatusCode, "%s: %s", request, text)
		require.Contains(t, text, want, request)
	}
	for params, want := range map[string]string{"": "specify one", "metric=a&metric=b": "specify one", "metric=&label=pod": "must not be empty",
		"metric=go_.*": "not a selector", "label=%ff": "UTF-8", "label=__name__": "drop the metric", "metric=ALERTS&label=a": "state of alerts",
		"label=tenant": "tenant-label", "metric=m&label=replica": "replica-label", "label=namespace": "scope", "metric=m&dry_run=true": "unknown parameter"} {
		expect("POST admin/drops?"+params, 400, want)
	}
	expect("DELETE admin/drops?metric=m", 404, "no such drop")
	expect("GET status/drops", 200, `"data":[]`)

	f.request("POST", "/api/v1/import", "m{a=\"1\",b=\"1\"} 1\nm{a=\"2\",b=\"2\"} 1\nn{a=\"1\"} 1\nn 1\nexported 1\nfederated{job=\"f\"} 1\nidle 1\nmatched_total 1\n")
	expect("GET admin/drops/dry_run?metric=m&label=a", 200, `"label":{"series":2,"colliding":0,`)
	expect("GET admin/drops/dry_run?label=a", 200, `"label":{"series":3,"colliding":2,"mergedInto":1,"example":["{__name__=\"n\"`)
	for range 2 {
		expect("POST admin/drops?metric=m&label=b", 200, "success")
	}
	expect("GET admin/drops/dry_run?metric=m&label=a", 200, `"label":{"series":2,"colliding":2,"mergedInto":1,`) // together with the drop of b
	expect("GET relabel/dry_run?series[]="+url.QueryEscape(`m{b="1"}`), 200, `"result":"stored","output":"{__name__=\"m\"}"`)
	expect("GET status/drops", 200, `"by":"ann"}]`)
	expect("DELETE admin/drops?metric=m&label=b", 200, "success")
	expect("GET admin/drops/dry_run?metric=m", 200, `"raisesFeatureLevel":false`)
	log, err := os.ReadFile(audit)
	require.NoError(t, err)
	for _, method := range []string{"POST", "DELETE"} {
		require.Regexp(t, `"method":"`+method+`","path":"/api/v1/admin/drops","parameters":"metric=m&label=b","code":200.*"name":"ann"`, string(log))
	}

	for _, read := range []string{"/api/v1/export?match[]=exported", `/federate?match[]={job="f"}`, `/api/v1/query?query={__name__=~"mat.*"}`,
		"/api/v1/label/a/values?match[]=m", "/api/v1/series?match[]=n", `/api/v1/query?query=idle{__ignore_usage__=""}`} {
		f.request("GET", read, "")
	}
	_, text := f.request("GET", "/api/v1/status/metric_costs?unused=true", "")
	require.Equal(t, 1, strings.Count(text, `"metric":`), text)
	require.Contains(t, text, `"metric":"idle"`)
	expect("GET status/metric_costs?filter=RATED+fed", 200, `"matchedBy":"{job=\"f\"}"`)
	expect(fmt.Sprint("GET status/metric_costs?since=", time.Now().Unix()+60), 200, `"unused":{"series":8,`)
}

func TestIndirectUseOfMetrics(t *testing.T) {
	flags := testFlags(t.TempDir(), "self-scrape-interval", "0", "promql-features", "promql-experimental-functions")
	addr, _ := runServer(t, Config{Log: t.Output(), Settings: func() (*config.Config, error) { return config.Load(nil, flags) }})
	f := &fixture{t: t, url: "http://" + addr}
	f.request("POST", "/api/v1/import", "idle{job=\"a\"} 1\npaused 1\nin_template 1\ntarget_info 1\nwith_exemplars 1\nsearched 1\ncounted 1\nin_slo 1\nby_job{job=\"b\"} 1\n")
	res, text := f.request("POST", "/config/v1/rules/shop", `{name: g, rules: [{alert: A, expr: paused > 5, paused: true},
  {alert: B, expr: missing > 5, annotations: {summary: 'idle', value: '{{ query "sum(in_template)" | first | value }}'}}]}`)
	require.Equal(t, 202, res.StatusCode, text)
	for _, read := range []string{"query?query=info(missing)", "query_exemplars?query=with_exemplars", "search/label_names?match[]=searched", `query?query=count({__name__=~"cou.*"})`,
		"query?query=count({__name__=~" + url.QueryEscape(`".+"`) + "})", `query?query=topk(3,count+by(__name__)({job="a"}))`,
		`query?query=count+without(__name__)({job="b"})`} {
		res, text := f.request("GET", "/api/v1/"+read, "")
		require.Equal(t, 200, res.StatusCode, text)
	}
	_, text = f.request("GET", "/api/v1/status/metric_costs?unused=true", "")
	require.Equal(t, 2, strings.Count(text, `"metric":`), text)
	require.Contains(t, text, `"metric":"idle"`)
	require.Contains(t, text, `"metric":"in_slo"`)

	res, text = f.request("PUT", "/api/v1/slo/s", `{"target": 99, "error_ratio": "sum(rate(in_slo[$window]))"}`)
	require.Equal(t, 200, res.StatusCode, text)
	_, text = f.request("GET", fmt.Sprint("/api/v1/status/metric_costs?filter=in_slo&since=", time.Now().Unix()+3600), "")
	require.Contains(t, text, `"use":"used"`, "even without reads")
}

// TestScopeSuspendsDrop adds a scope for a label that is already dropped. Without the label, it would match every series.
func TestScopeSuspendsDrop(t *testing.T) {
	var scope atomic.Value
	scope.Store(`{team!="secret"}`)
	flags, reload := testFlags(t.TempDir(), "self-scrape-interval", "0"), make(chan struct{})
	c := Config{Log: t.Output(), Reload: reload, Settings: func() (*config.Config, error) {
		return config.Load(fmt.Appendf(nil, `tokens: [{name: ann, sha256: "%x", role: admin}, {name: shop, sha256: "%x", role: read, scope: ['%s']}]`,
			sha256.Sum256([]byte(fixtureToken)), sha256.Sum256([]byte("shop")), scope.Load()), flags)
	}}
	addr, stop := runServer(t, c)
	f := &fixture{t: t, url: "http://" + addr}
	requireStored := func(metric, want string) {
		t.Helper()
		f.request("POST", "/api/v1/import", metric+"{namespace=\"secret\"} 1\n")
		_, text := f.request("GET", "/api/v1/series?match[]="+metric, "")
		require.Contains(t, text, want)
	}
	f.request("POST", "/api/v1/admin/drops?label=namespace", "")
	requireStored("a", `[{"__name__":"a"}]`)

	scope.Store(`{namespace!="secret"}`)
	reload <- struct{}{}
	f.await("/api/v1/status/drops", `"suspended":"the scope`)
	requireStored("b", `"namespace":"secret"`)
	requireStored("a", `"namespace":"secret"`)
	f.await("/api/v1/query?query=count(a)", `,"1"]`) // The series without the label gets a stale marker.
	require.NoError(t, stop())
	addr, _ = runServer(t, c)
	f.url = "http://" + addr
	requireStored("c", `"namespace":"secret"`)
}
