package app

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
)

// isolationQueries have results that do not depend on the order in which nodes add floats.
func isolationQueries() []string {
	return []string{
		`m`, `m{namespace="bank"}`, `m{job="node",env!="dev"}`, `{id=~"sid0.",job!=""} offset 5m`, `pair`, `count(pair{__replica__="b"})`,
		`sum(m)`, `sum by (namespace) (pair)`, `max by (job) (rate(c_total[5m]))`, `topk(3, m)`, `count({__name__=~".+"})`,
		`max_over_time(sum(m)[10m:1m])`, `sum by (job) (m * on (id) group_left () (c_total{env="prod"} > bool 0))`, `m unless on (namespace) c_total{job="api"}`,
		`absent(m{namespace="bank"})`, `absent(only_sid00_total)`, `absent_over_time(nothing{job="a"}[5m])`, `sort_by_label(info(described), "id")`,
		`mad_over_time(m[10m])`, `m + on (job) c_total`, `label_replace(m, "id", "", "id", ".*")`, `rate(m[5m])`,
	}
}

// sameGET returns a check that compares the responses to GET requests. SPAN is replaced with a time range.
func sameGET(path string, params ...string) func(*isolation) {
	return func(w *isolation) {
		for _, p := range params {
			w.same(200, "GET", path+"?"+strings.ReplaceAll(p, "SPAN", w.span()), "")
		}
	}
}

func (w *isolation) span() string { return fmt.Sprintf("start=%d&end=%d", w.now-600, w.now) }

func readIsolationChecks() isolationChecks {
	checks := isolationChecks{
		"/api/v1/query": checkInstantQueries,
		"/api/v1/query_range": func(w *isolation) {
			for _, q := range isolationQueries() {
				w.same(0, "GET", "/api/v1/query_range?step=60&"+w.span()+"&query="+url.QueryEscape(q), "")
			}
			_, text := w.send(w.url, w.clients[2].token, "GET", "/api/v1/query_range?step=60&trace=true&query=m&"+w.span(), "")
			require.Contains(w.t, text, "11 of 11 steps are cached")
		},
		"/api/v1/label/{name}/values": func(w *isolation) {
			for _, name := range []string{"__name__", "id", "namespace", "label_sid00", "__replica__"} {
				sameGET("/api/v1/label/"+name+"/values", "", "limit=2", `match[]=m&match[]={job="api"}&SPAN`)(w)
			}
		},
		"/api/v1/changes":                  checkChanges,
		"/api/v1/read":                     checkRemoteRead,
		"/api/v1/status/top_queries":       checkTopQueries,
		"/api/v1/status/active_queries":    checkActiveQueries,
		"/api/v1/admin/tsdb/delete_series": checkDelete,
		"/api/v1/status/buildinfo":         sameGET("/api/v1/status/buildinfo", ""),
	}
	for path, params := range map[string][]string{
		"/api/v1/query_exemplars":     {"query=c_total&SPAN", `query=c_total{namespace="bank"}&SPAN`},
		"/api/v1/format_query":        {"query=m"},
		"/api/v1/parse_query":         {"query=m"},
		"/api/v1/labels":              {"", "limit=7", `match[]={namespace="bank"}&SPAN`},
		"/api/v1/series":              {"match[]=m", "match[]=pair&limit=3", `match[]=m&match[]={job="api"}&SPAN`},
		"/api/v1/metadata":            {"", "limit=3", "metric=only_sid00", "metric=only_sid13"},
		"/api/v1/search/metric_names": {"include_metadata=true&SPAN", "search[]=only&limit=2&SPAN"},
		"/api/v1/search/label_names":  {"SPAN"},
		"/api/v1/search/label_values": {"label=id&SPAN"},
		"/api/v1/export":              {"match[]=m&match[]=c_total&SPAN", "match[]=pair&format=csv&SPAN"},
		"/federate":                   {`match[]={job="api"}&match[]=m`},
		"/api/v1/metrics/realtime":    {"metrics=m,only_sid00_total"},
		"/api/v1/status/tsdb":         {"limit=100&SPAN", "match[]=m&SPAN"},
		"/api/v1/status/own_series":   {""},
		"/api/v1/features":            {""},
		"/version":                    {""},
	} {
		checks[path] = sameGET(path, params...)
	}
	checks["/api/v1/openapi.yaml"] = func(w *isolation) { // It is too large to compare repeatedly.
		status, text := w.send(w.url, w.clients[0].token, "GET", "/api/v1/openapi.yaml", "")
		require.Equal(w.t, 200, status)
		require.Empty(w.t, idsIn(text))
	}
	checks["/api/v1/metrics/historical"] = func(w *isolation) {
		w.same(200, "GET", fmt.Sprintf("/api/v1/metrics/historical?metric=m&agg=max&period=1h&granularity=10m&end=%d", w.now), "")
	}
	return checks
}

func checkInstantQueries(w *isolation) {
	target := func(q string) string { return fmt.Sprintf("/api/v1/query?time=%d&query=%s", w.now, url.QueryEscape(q)) }
	pushedDown := regexp.MustCompile(`push down aggregations"[^{]*"parts":\[\{"name":"sum`)
	// Scoped queries are pushed down only after all nodes have reported their release.
	for deadline := time.Now().Add(time.Minute); w.nodes > 1; time.Sleep(50 * time.Millisecond) {
		_, text := w.send(w.url, w.clients[0].token, "GET", target("sum(m)")+"&trace=true", "")
		if pushedDown.MatchString(text) {
			break
		}
		require.True(w.t, time.Now().Before(deadline), text)
	}
	for _, q := range isolationQueries() {
		w.same(0, "GET", target(q), "")
	}
	w.same(200, "GET", target(`count(info(described, {data=~".+"}))`), "")
	w.same(200, "GET", target("sum by (job, env) (m)")+`&extra_filters[]={env="dev"}&extra_filters[]={job="api"}`, "")
	w.same(422, "GET", target("m + on () c_total"), "") // The error contains labels.
	if w.nodes == 1 {
		w.same(200, "GET", target("sum(m)")+"&stats=all&trace=true", "")
		return
	}
	for _, c := range w.clients {
		_, text := w.send(w.url, c.token, "GET", target("sum(m)")+"&trace=true", "")
		require.Regexp(w.t, pushedDown, text)
		require.NotContains(w.t, text, "fell back")
		require.Contains(w.t, text, fmt.Sprintf(`"seriesIn":%d,`, len(w.visible(c))))
	}
}

// checkChanges selects a range whose trailing steps are in the past, so that the response does not depend on the clock.
func checkChanges(w *isolation) {
	target := fmt.Sprintf("/api/v1/changes?start=%d&end=%d", w.now-900, w.now-400)
	w.same(200, "GET", target, "")
	_, text := w.send(w.url, fixtureToken, "GET", target, "")
	require.Contains(w.t, text, `"__name__":"m"`)
}

func checkRemoteRead(w *isolation) {
	for _, kind := range []prompb.ReadRequest_ResponseType{prompb.ReadRequest_SAMPLES, prompb.ReadRequest_STREAMED_XOR_CHUNKS} {
		req := prompb.ReadRequest{AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{kind}, Queries: []*prompb.Query{{
			StartTimestampMs: (w.now - 600) * 1000, EndTimestampMs: w.now * 1000, Matchers: []*prompb.LabelMatcher{{Name: "__name__", Value: "m"}}}}}
		body, err := req.Marshal()
		require.NoError(w.t, err)
		w.same(200, "POST", "/api/v1/read", string(snappy.Encode(nil, body)))
	}
}

func checkTopQueries(w *isolation) {
	w.send(w.url, fixtureToken, "GET", "/api/v1/query?query=secret_admin", "")
	for i, c := range w.clients {
		w.send(w.url, c.token, "GET", "/api/v1/query?query=secret_"+c.token, "")
		for range i + 1 {
			w.send(w.url, c.token, "GET", "/api/v1/query?query=secret", "")
		}
	}
	counts := func(token string) map[string]int {
		var response struct {
			Data struct {
				Queries []struct {
					Query string
					Count int
				}
			}
		}
		_, text := w.send(w.url, token, "GET", "/api/v1/status/top_queries?limit=1000", "")
		require.NoError(w.t, json.Unmarshal([]byte(text), &response))
		counts := map[string]int{}
		for _, q := range response.Data.Queries {
			if strings.HasPrefix(q.Query, "secret") {
				counts[q.Query] = q.Count
			}
		}
		return counts
	}
	for i, c := range w.clients {
		require.Equal(w.t, map[string]int{"secret_" + c.token: 1, "secret": i + 1}, counts(c.token))
	}
	require.Equal(w.t, 10, counts(fixtureToken)["secret"])
}

// checkActiveQueries lists the active queries while one client repeats a slow query.
func checkActiveQueries(w *isolation) {
	const slow = `max_over_time(stddev_over_time(vector(time())[4h:1s])[4h:1s])`
	req, err := http.NewRequestWithContext(w.t.Context(), "GET", w.url+"/api/v1/query?query="+url.QueryEscape(slow), nil)
	require.NoError(w.t, err)
	req.Header.Set("Authorization", "Bearer "+w.clients[0].token)
	w.t.Cleanup(wiring.Background(func(ctx context.Context) {
		for ctx.Err() == nil {
			if res, err := http.DefaultClient.Do(req); err == nil {
				res.Body.Close()
			}
		}
	}))
	queryID := regexp.MustCompile(`"id":"\w+","query":"max_over_time`)
	listed := func(token string) string {
		status, text := w.send(w.url, token, "GET", "/api/v1/status/active_queries", "")
		require.Equal(w.t, 200, status)
		return queryID.FindString(text)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		own := listed(w.clients[0].token)
		for _, c := range w.clients[1:] {
			require.Empty(w.t, listed(c.token), c.token)
		}
		if own != "" && own == listed(fixtureToken) { // The query was active during all requests.
			return
		}
		require.True(w.t, time.Now().Before(deadline), "the client and the administrator do not see the query")
	}
}

// checkDelete lets each client delete a metric of its own. The reference servers are left with the same series.
func checkDelete(w *isolation) {
	for _, c := range w.clients {
		name := "deleted_by_" + c.token
		w.write(func(ls labels.Labels) string { return fmt.Sprintf("%s%s 1 %d\n", name, openMetricsLabels(ls), w.now) })
		target := "/api/v1/admin/tsdb/delete_series?match[]=" + name
		selectsShared := slices.ContainsFunc(w.series, func(ls labels.Labels) bool { return c.sees(ls) && !w.owns(c, ls) })
		_, preview := w.send(w.url, c.token, "POST", target+"&dry_run=true", "")
		status, text := w.send(w.url, c.token, "POST", target, "")
		if selectsShared {
			require.Contains(w.t, preview, "does not own")
			require.Equal(w.t, 400, status, text)
		} else {
			require.Contains(w.t, preview, fmt.Sprintf(`"series":%d,`, len(w.visible(c))))
			require.Equal(w.t, 204, status, text)
		}

		var others []string
		for _, ls := range w.series {
			if !c.sees(ls) || selectsShared {
				others = append(others, ls.Get("id"))
			}
		}
		_, text = w.send(w.url, fixtureToken, "GET", "/api/v1/export?match[]="+name, "")
		require.Equal(w.t, others, idsIn(text), c.token)
		w.send(w.url, fixtureToken, "POST", target, "")
		for _, other := range w.clients {
			w.send(other.reference, "", "POST", target, "")
		}
	}
}
