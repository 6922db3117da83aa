package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
)

// postForm returns an input that sends parameters as a form to a path below /api/v1/.
func postForm(name, path string, status int, params url.Values) worstInput {
	return worstInput{name: path + " " + name, method: http.MethodPost, path: "/api/v1/" + path, status: status,
		header: map[string]string{"Content-Type": "application/x-www-form-urlencoded"}, body: []byte(params.Encode())}
}

// getURL returns an input that sends parameters in the URL.
func getURL(name, path string, status int, params url.Values) worstInput {
	return worstInput{name: strings.TrimPrefix(path[1:], "api/v1/") + " " + name, method: http.MethodGet, path: path + "?" + params.Encode(), status: status}
}

// nest returns inner inside n pairs of a prefix and a suffix.
func nest(prefix, inner, suffix string, n int) string {
	return strings.Repeat(prefix, n) + inner + strings.Repeat(suffix, n)
}

// numbered formats the numbers from 0 to n-1.
func numbered(format string, n int) []string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf(format, i)
	}
	return list
}

func matching(pattern string) string { return "stored{instance=~`" + pattern + "`}" }

// repeatedRegexp is 21 KB long and compiles to three million instructions.
func repeatedRegexp() string { return strings.Repeat("a{1000}", 3000) }

// worstRegexps covers each construct whose cost is not linear, both above and just below its limit.
func worstRegexps() []worstInput {
	var inputs []worstInput
	for _, c := range []struct {
		name, pattern string
		status        int
	}{
		{"repetitions", repeatedRegexp(), 400},
		{"nested repetitions", "(a{1000}){1000}", 400},
		{"400 KB of wildcards", strings.Repeat(".*", 200_000), 400},
		{"Unicode classes", strings.Repeat(`\pL`, 20_000), 400},
		{"wide classes", strings.Repeat(`\S`, 10_000), 400},
		{"case-folded ranges", "(?i)[" + strings.Repeat(`B-\x{1e942}`, 5000) + "]", 400},
		{"common prefix", strings.Repeat(".", 200_000) + "a|" + strings.Repeat(".", 200_000) + "b", 400},
		{"nested groups", nest("(?:", "a", ".)", 50_000), 400},
		{"enumerated strings", "[a-p][a-p]" + strings.Repeat("(a)", 30_000), 400},
		{"allowed wide classes", strings.Repeat(`\S`, 350), 200},
		{"allowed optional characters", strings.Repeat(".?", 900) + "[xy]", 200},
		{"allowed optional repetitions", strings.Repeat(".{0,1000}", 4) + "[xy]", 200},
		{"allowed literal", `\.` + strings.Repeat("a", 1_000_000), 200},
		{"multi-value variable", "(" + strings.Join(numbered(`host-%d\.eu-west-1\.example\.com:9100`, 10_000), "|") + ")", 200},
	} {
		inputs = append(inputs, postForm(c.name, "export", c.status, url.Values{"match[]": {matching(c.pattern)}}))
	}
	return append(inputs, getURL("repetitions", "/api/v1/status/self_metrics", 400, url.Values{"metric_name_pattern": {repeatedRegexp()}}))
}

// worstSelectors covers the routes that accept series selectors.
func worstSelectors() []worstInput {
	var inputs []worstInput
	expensive := matching(repeatedRegexp())
	// Each of these is within the limits, but not all of them together.
	several := numbered("stored{i=~`%d"+strings.Repeat(`\S`, 300)+"`}", 90)
	for _, route := range []string{"labels", "label/instance/values", "series", "export", "/federate", "status/tsdb", "rules",
		"search/metric_names", "search/label_names", "search/label_values"} {
		if route[0] != '/' {
			route = "/api/v1/" + route
		}
		add := func(name string, status int, selectors ...string) {
			params := url.Values{"match[]": selectors}
			if strings.HasSuffix(route, "label_values") {
				params.Set("label", "instance")
			}
			inputs = append(inputs, getURL(name, route, status, params))
		}
		add("repetitions", 400, expensive)
		add("several expensive selectors", 400, several...)
		add("too many selectors", 400, numbered(`stored{i!="%d"}`, 9000)...)
		if strings.Contains("/api/v1/series /api/v1/export /federate /api/v1/status/tsdb /api/v1/label/instance/values", route) {
			add("overlapping selectors", 200, numbered(`stored{i!="%d"}`, 300)...)
		}
	}
	return append(inputs,
		postForm("many matchers", "series", 400, url.Values{"match[]": {"{" + strings.Repeat(`a!="b",`, 200_000) + `c="d"}`}}),
		postForm("repetitions", "admin/tsdb/delete_series", 400, url.Values{"match[]": {expensive}}),
		postForm("overlapping selectors", "admin/tsdb/delete_series", 200, url.Values{"match[]": numbered(`stored{i!="%d"}`, 64), "dry_run": {"true"}}),
		postForm("too many selectors", "admin/tsdb/delete_series", 400, url.Values{"match[]": numbered(`stored{i!="%d"}`, 500), "dry_run": {"true"}}),
		postForm("repetitions", "admin/retention/dry_run", 400, retentionRules(expensive)),
		postForm("several", "admin/retention/dry_run", 400, retentionRules(several...)),
		postForm("many rules", "admin/retention/dry_run", 400, url.Values{"rules": {"[" + strings.Repeat("a,", 250_000) + "]"}}),
		postForm("overlapping rules", "admin/retention/dry_run", 200, retentionRules(numbered(`stored{i!="%d"}`, 100)...)),
		postForm("long fuzzy term", "search/label_values", 400, url.Values{"label": {"instance"}, "fuzz_alg": {"jarowinkler"},
			"fuzz_threshold": {"1"}, "search[]": {strings.Repeat("é", 300_000)}}),
		postForm("allowed fuzzy terms", "search/label_values", 200, url.Values{"label": {"instance"}, "fuzz_alg": {"jarowinkler"},
			"fuzz_threshold": {"1"}, "search[]": numbered("%d"+strings.Repeat("é", 500), 32)}),
		getURL("repetitions", "/api/v1/targets/metadata", 400, url.Values{"match_target": {expensive}}),
		getURL("deep JSON", "/api/v1/targets/relabel_steps", 400, url.Values{"scrapePool": {"a"}, "labels": {strings.Repeat("[", 300_000)}}),
		getURL("repetitions", "/api/v1/changes", 400, url.Values{"start": {"1"}, "end": {"2"}, "match[]": {expensive}}),
		getURL("widest period", "/api/v1/changes", 200, url.Values{"start": {"-9e15"}, "end": {"9e15"}}),
		getURL("repetitions", "/api/v1/metrics/historical", 400, url.Values{"metric": {expensive}}),
		getURL("most points", "/api/v1/metrics/historical", 200, url.Values{"metric": {"stored"}, "period": {"11000d"}, "granularity": {"1d"}}),
		getURL("several expensive selectors", "/api/v1/metrics/realtime", 400, url.Values{"metrics": several[:40]}),
		getURL("several expensive queries", "/api/v1/live/sse", 400, url.Values{"query": several}),
	)
}

// worstExpressions covers the routes that parse or evaluate PromQL.
func worstExpressions() []worstInput {
	var inputs []worstInput
	add := func(name, expr string, status int, routes string) {
		for route := range strings.FieldsSeq(routes) {
			params := url.Values{"query": {expr}, "trace": {"true"}}
			if route == "query_range" {
				params["start"], params["end"], params["step"] = []string{"0"}, []string{"11000"}, []string{"1"}
			}
			inputs = append(inputs, postForm(name, route, status, params))
		}
	}
	const all = "query query_range query_exemplars format_query parse_query"
	add("repetitions", matching(repeatedRegexp()), 400, all)
	add("too many parentheses", nest("(", "1", ")", 200_000), 400, all)
	add("2000 parentheses", nest("(", "1", ")", 2000), 200, "format_query")
	add("allowed parentheses", nest("(", "1", ")", 500), 200, "format_query")
	add("allowed parentheses", nest("(", "stored", ")", 9000), 200, "query parse_query")
	add("allowed calls", nest("abs(", "stored", ")", 3000), 200, "query parse_query")
	add("allowed sums", strings.Repeat("time()+", 4000)+"1", 200, "query parse_query format_query")
	add("allowed sums", strings.Repeat("time()+", 400)+"1", 200, "query_range")
	add("allowed aggregations", nest("sum(", "stored", ")", 3000), 200, "query")
	add("long sums", strings.Repeat("time()+", 4000)+"1", 400, "query_range")
	add("deep and long", nest("abs(", `{a="`+strings.Repeat("a", 500_000)+`"}`, ")", 5000), 400, "query format_query")
	add("deep durations", nest("(", "a["+strings.Repeat("1+", 6000)+"1]", ")", 400), 200, "format_query")
	add("label_replace repetitions", `label_replace(stored,"a","b","instance","`+repeatedRegexp()+`")`, 400, "query")
	add("label_replace captures", `label_replace(stored,"a","b","instance","`+strings.Repeat("(.?)", 8000)+`")`, 400, "query")
	add("label_replace doubling", nest("label_replace(", "stored", `,"instance","$1$1","instance","(.*)")`, 20), 400, "query")
	add("label_join", `label_join(stored,"a","`+strings.Repeat("-", 10_000)+`"`+strings.Repeat(`,"b"`, 1000)+")", 400, "query")
	add("count_values", `count_values without() ("`+strings.Repeat("a", 1<<20)+`",stored)`, 400, "query")
	add("absent", `stored * on() group_left(a) absent(b{a="`+strings.Repeat("a", 1<<20)+`"})`, 400, "query")
	add("tiny subquery step", "max_over_time(vector(1)[1y:1ms])", 400, "query query_range")
	add("bare subquery", "stored[100y:1ms]", 400, "query")
	add("allowed subquery steps", "max_over_time(vector(time())[2400s:1ms])", 200, "query")
	add("nested subqueries", "max_over_time(stddev_over_time(vector(time())[500s:1ms])[500s:1ms])", 400, "query")
	add("allowed nested subqueries", "max_over_time(stddev_over_time(vector(time())[10s:1ms])[10s:1ms])", 200, "query")
	add("sorted windows", "quantile_over_time(0.5,vector(sin(time()))[40000s:1s])", 400, "query_range")
	add("subquery over all series", "sum(count_over_time(stored[1000s:50ms]))", 200, "query")
	add("count_values in a subquery", `count_values("a",vector(time()))[2000s:1ms]`, 400, "query")
	add("count_values of distinct values", `count_values("a",vector(time()))`, 422, "query_range")
	return inputs
}

// worstSubscriptions covers the routes that keep evaluating an expression.
func worstSubscriptions(t *testing.T) []worstInput {
	encode := func(v map[string]any) []byte {
		b, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	message := func(name, path string, v map[string]any) worstInput {
		return worstInput{name: path + " " + name, path: "/api/v1/" + path, body: encode(v), status: http.StatusSwitchingProtocols}
	}
	alert := func(name string, status int, body []byte) worstInput {
		return worstInput{name: "alerts/subscribe " + name, method: http.MethodPost, path: "/api/v1/alerts/subscribe",
			header: map[string]string{"Content-Type": "application/json"}, body: body, status: status}
	}
	const subquery = "max_over_time(vector(1)[1y:1ms])"
	return []worstInput{
		message("repetitions", "live", map[string]any{"op": "subscribe", "id": "a", "query": matching(repeatedRegexp())}),
		message("tiny subquery step", "live", map[string]any{"op": "subscribe", "id": "a", "query": subquery, "backfill": "5m"}),
		message("repetitions", "metrics/stream", map[string]any{"action": "subscribe", "metric": matching(strings.Repeat(`\pL{1000}`, 100))}),
		getURL("tiny subquery step", "/api/v1/live/sse", 200, url.Values{"query": {subquery}, "backfill": {"5m"}}),
		getURL("longest backfill", "/api/v1/live/sse", 400, url.Values{"query": {"stored"}, "backfill": {"100y"}, "step": {"1ms"}}),
		// The query is rejected before the URL is checked, so the subscription needs none.
		alert("repetitions", 400, encode(map[string]any{"query": matching(repeatedRegexp()[:7000]), "threshold": 1, "comparison": ">", "notification_method": "webhook"})),
		alert("deep JSON", 400, []byte(`{"labels":`+strings.Repeat("[", 60_000))),
	}
}

func worstRemoteReads(t *testing.T) []worstInput {
	input := func(name string, status int, raw []byte) worstInput {
		return worstInput{name: "read " + name, method: http.MethodPost, path: "/api/v1/read", body: snappy.Encode(nil, raw), status: status}
	}
	queries := func(n int, pattern string) []byte {
		q := &prompb.Query{EndTimestampMs: 1 << 62, Matchers: []*prompb.LabelMatcher{{Type: prompb.LabelMatcher_RE, Name: "instance", Value: pattern}}}
		raw, err := (&prompb.ReadRequest{Queries: slices.Repeat([]*prompb.Query{q}, n)}).Marshal()
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	const n = 15_000_000
	return []worstInput{
		input("empty queries", 400, bytes.Repeat(field(nil, 1, nil), n)),
		input("empty matchers", 400, field(nil, 1, bytes.Repeat(field(nil, 3, nil), n))),
		input("empty grouping hints", 400, field(nil, 1, field(nil, 4, bytes.Repeat(field(nil, 5, nil), n)))),
		input("response types", 400, field(nil, 2, bytes.Repeat([]byte{9}, 2*n))),
		input("repetitions", 400, queries(1, repeatedRegexp())),
		input("several expensive queries", 400, queries(100, strings.Repeat(`\S`, 300))),
		input("overlapping queries", 200, queries(200, ".+")),
	}
}

// retentionRules returns the form of a retention dry run with a rule for each selector.
func retentionRules(selectors ...string) url.Values {
	return url.Values{"rules": {"- {keep: 1ms, match: '" + strings.Join(selectors, "'}\n- {keep: 1ms, match: '") + "'}"}}
}
