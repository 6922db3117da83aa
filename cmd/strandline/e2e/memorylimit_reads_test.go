package e2e

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
)

// heavyRead is one of the heaviest requests that an ordinary client sends to a route.
type heavyRead struct {
	route  string // as in app.Routes
	name   string // distinguishes the requests of a route
	path   string // default: route
	method string // default: GET
	params string // the body, if the method is POST and body is empty
	body   string
	status int // default: 200
	// mayExceed allows status 422, for a request that may need more than the whole memory budget.
	mayExceed bool
	// large is set if the response does not fit in the buffers of a socket.
	large bool
	// subscriptions is the number of live subscriptions that the request starts. body is then a
	// WebSocket message, if any, and the word CLIENT is replaced with the number of the client.
	subscriptions int
}

// form encodes pairs of names and values.
func form(pairs ...any) string {
	v := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		v.Add(fmt.Sprint(pair[0]), fmt.Sprint(pair[1]))
	}
	return v.Encode()
}

const allSeries = `{__name__=~".+"}`

// heavyReads returns the requests of TestMemoryLimit, for the data that loadFleet has written at now.
func heavyReads(t *testing.T, now time.Time) []heavyRead {
	last := func(d time.Duration, pairs ...any) string {
		return form(append(pairs, "start", now.Add(-d).Unix(), "end", now.Unix())...)
	}
	const cpuRate = "rate(node_cpu_seconds_total[10m])"
	return slices.Concat([]heavyRead{
		{route: "/api/v1/query", name: "all series", params: form("query", allSeries), mayExceed: true, large: true},
		{route: "/api/v1/query", name: "count by name", params: form("query", "count by (__name__) ("+allSeries+")")},
		{route: "/api/v1/query", name: "raw week", params: form("query", "node_cpu_seconds_total[7d]"), mayExceed: true, large: true},
		{route: "/api/v1/query", name: "subquery", params: form("query", "max_over_time("+cpuRate+"[30d:1m])"), mayExceed: true},
		{route: "/api/v1/query_range", name: "rate", params: last(fleetHistory, "query", cpuRate, "step", "1m"), mayExceed: true, large: true},
		{route: "/api/v1/query_range", name: "dashboard", params: last(fleetHistory, "query", "sum by (instance) ("+cpuRate+")", "step", "10m"), large: true},
		{route: "/api/v1/query_range", name: "topk", params: last(time.Hour, "query", "topk(10, "+allSeries+")", "step", "15s", "nocache", 1), mayExceed: true},
		{route: "/api/v1/query_exemplars", name: "all", params: last(fleetHistory, "query", "request_seconds_bucket"), mayExceed: true, large: true},
		{route: "/api/v1/query_exemplars", name: "hour", params: last(time.Hour, "query", "request_seconds_bucket"), large: true},
		{route: "/api/v1/series", name: "all", params: form("match[]", allSeries), mayExceed: true, large: true},
		{route: "/api/v1/series", name: "limit", params: form("match[]", allSeries, "limit", 100)},
		{route: "/api/v1/labels", params: form("match[]", allSeries)},
		{route: "/api/v1/label/{name}/values", path: "/api/v1/label/id/values", params: form("match[]", allSeries), large: true},
		{route: "/api/v1/search/metric_names", params: form("search[]", "app", "match[]", allSeries, "include_metadata", true)},
		{route: "/api/v1/search/label_names", params: form("search[]", "i", "match[]", allSeries)},
		{route: "/api/v1/search/label_values", params: form("label", "id", "search[]", "1", "sort_by", "score")},
		{route: "/api/v1/changes", params: last(15 * time.Minute), mayExceed: true},
		{route: "/api/v1/read", name: "samples", method: http.MethodPost, body: remoteReadOfWeek(t, now, prompb.ReadRequest_SAMPLES), mayExceed: true, large: true},
		{route: "/api/v1/read", name: "chunks", method: http.MethodPost, body: remoteReadOfWeek(t, now, prompb.ReadRequest_STREAMED_XOR_CHUNKS), large: true},
		{route: "/api/v1/export", params: last(3*time.Hour, "match[]", allSeries), large: true},
		{route: "/api/v1/query", name: "host list", method: http.MethodPost, params: form("query", "count("+exceptHosts("queue_length", 1000)+")")},
		{route: "/api/v1/query", name: "huge host list", method: http.MethodPost, params: form("query", exceptHosts("queue_length", 36_000)),
			status: http.StatusUnprocessableEntity},
		{route: "/api/v1/export", name: "host list", method: http.MethodPost,
			params: last(24*time.Hour, "match[]", exceptHosts("node_cpu_seconds_total", 10_000)), large: true},
		{route: "/federate", params: form("match[]", allSeries), large: true},
		{route: "/api/v1/metrics/realtime", params: form("metrics", "queue_length,app_metric_0,app_metric_1,app_metric_2")},
		{route: "/api/v1/metrics/historical", params: form("metric", `node_cpu_seconds_total{mode="user"}`, "period", "7d", "granularity", "1h"), large: true},
		{route: "/api/v1/status/tsdb", params: last(fleetHistory, "match[]", allSeries, "limit", 100)},
		{route: "/api/v1/query_coverage", params: form("query", "node_cpu_seconds_total / queue_length", "window", "7d")},
		{route: "/api/v1/alert_preview", params: form("query", "node_cpu_seconds_total", "templates", `{"alert":"A","annotations":{"a":"{{ $labels }}"}}`)},
		{route: "/api/v1/status/metric_costs"},
		{route: "/api/v1/slo_preview", params: form("definition", `{"target":99,"good":"request_seconds_bucket{le=\"0\"}","total":"request_seconds_bucket"}`)},
	}, liveReads(), lightReads())
}

// exceptHosts returns a selector with a list of n hosts, escaped as Grafana does.
func exceptHosts(metric string, n int) string {
	hosts := make([]string, n)
	for i := range hosts {
		hosts[i] = fmt.Sprintf(`%08x\.prod\.example\.com:9100`, uint32(i)*2654435761)
	}
	return fmt.Sprintf("%s{instance!~%q}", metric, strings.Join(hosts, "|"))
}

func remoteReadOfWeek(t *testing.T, now time.Time, response prompb.ReadRequest_ResponseType) string {
	t.Helper()
	raw, err := (&prompb.ReadRequest{AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{response}, Queries: []*prompb.Query{{
		StartTimestampMs: now.Add(-fleetHistory).UnixMilli(), EndTimestampMs: now.UnixMilli(),
		Matchers: []*prompb.LabelMatcher{{Name: "__name__", Value: "node_cpu_seconds_total"}},
	}}}).Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return string(snappy.Encode(nil, raw))
}

// liveReads gives each client its own queries, so that they do not share an evaluation.
func liveReads() []heavyRead {
	const own = `queue_length{queue!="xCLIENT"}`
	var windows []string
	for _, fn := range []string{"avg", "max", "sum"} {
		windows = append(windows, fmt.Sprintf(`{"id":%q,"query":"%[1]s_over_time(queue_length[3hCLIENTs])"}`, fn))
	}
	return []heavyRead{
		{route: "/api/v1/live", body: `{"op":"set","subs":[` + strings.Join(windows, ",") + "]}", subscriptions: len(windows), large: true},
		{route: "/api/v1/live/sse", name: "steps", params: form("query", own, "step", "1s", "backfill", "3h"), subscriptions: 1, large: true},
		{route: "/api/v1/live/sse", name: "samples", params: form("query", own, "mode", "samples", "backfill", "1h"), subscriptions: 1, large: true},
		{route: "/api/v1/metrics/stream", body: fmt.Sprintf(`{"action":"subscribe","metric":%q}`, own), subscriptions: 1, large: true},
	}
}

// lightReads returns the requests of the routes that do not select series.
func lightReads() []heavyRead {
	reads := []heavyRead{
		{route: "/api/v1/format_query", params: form("query", strings.Repeat("sum(rate(a[5m])) + ", 100)+"1")},
		{route: "/api/v1/parse_query", params: form("query", strings.Repeat("sum(rate(a[5m])) + ", 100)+"1")},
		{route: "/api/v1/relabel/dry_run", params: form("series[]", `up{job="node"}`)},
		{route: "/api/v1/dashboards/import", method: http.MethodPost,
			body: "title: a\nrows:\n" + strings.Repeat("- panels: [{type: graph, queries: [{expr: up}]}]\n", 50)},
		{route: "/config/v1/rules"}, {route: "/api/v1/rule_groups"}, {route: "/api/v1/rule_group_versions"},
		{route: "/config/v1/rules/{namespace}", path: "/config/v1/rules/unknown", status: http.StatusNotFound},
		{route: "/api/v1/backfills"}, {route: "/api/v1/backfills/{id}", path: "/api/v1/backfills/unknown", status: http.StatusNotFound},
		{route: "/api/v1/slo/{name}", path: "/api/v1/slo/unknown", status: http.StatusNotFound},
		{route: "/api/v1/dashboards/{id}", path: "/api/v1/dashboards/unknown", status: http.StatusNotFound},
		{route: "/api/v1/alerts/subscribe/{id}", path: "/api/v1/alerts/subscribe/unknown", status: http.StatusNotFound},
		{route: "/api/v1/alert_delivery", params: form("alert", `{"alertname":"A"}`)},
		{route: "/api/v1/scrape_pools/config", status: http.StatusBadRequest},
		{route: "/api/v1/targets/relabel_steps", status: http.StatusBadRequest},
		{route: "/api/v1/cluster/status", status: http.StatusBadRequest},
		{route: "/api/v1/notifications/live", status: http.StatusNoContent},
		{route: "/api/v1/live/origin", status: http.StatusNoContent},
		{route: "/ping", status: http.StatusNoContent},
		{route: "/api/v1/login", status: http.StatusNotFound},
		{route: "/assets/", status: http.StatusNotFound},
	}
	for route := range strings.FieldsSeq(`metadata rules alerts alertmanagers silences alerts/subscribe health/circuits slo dashboards
		live/client.js manual manual/search session features notifications openapi.yaml targets targets/metadata scrape_pools kubernetes/objects status/buildinfo status/config
		status/flags status/runtimeinfo status/self_metrics status/capacity status/jobs status/feature_level status/standby status/push_groups status/silent_senders status/usage status/tsdb/blocks status/walreplay status/active_queries
		status/reads status/own_series status/top_queries status/metric_usage status/drops /query /licences.txt /version /metrics /-/healthy /-/ready /-/primary /health /ready`) {
		if route[0] != '/' {
			route = "/api/v1/" + route
		}
		reads = append(reads, heavyRead{route: route})
	}
	return reads
}

const (
	fleetHosts   = 200
	fleetHistory = 7 * 24 * time.Hour
)

// fleetMetric is a group of series of the fleet, with samples at an interval for a duration.
type fleetMetric struct {
	series            int
	history, interval time.Duration
	exemplars         bool
	labels            func(i int) []string // the metric name, then pairs of names and values
}

// fleetMetrics returns 200,000 series.
func fleetMetrics() []fleetMetric {
	modes := strings.Fields("idle iowait irq nice softirq steal system user")
	return []fleetMetric{
		{series: 3200, history: fleetHistory, interval: 5 * time.Minute, labels: func(i int) []string {
			return []string{"node_cpu_seconds_total", "cpu", fmt.Sprint(i / fleetHosts / len(modes)), "mode", modes[i/fleetHosts%len(modes)]}
		}},
		{series: 1000, history: 2000 * time.Minute, interval: time.Minute, exemplars: true, labels: func(i int) []string {
			return []string{"request_seconds_bucket", "le", fmt.Sprint(i / fleetHosts)}
		}},
		{series: 900, history: 3 * time.Hour, interval: 15 * time.Second, labels: func(i int) []string {
			return []string{"queue_length", "queue", fmt.Sprint(i / fleetHosts)}
		}},
		{series: 194_900, history: time.Hour, interval: 5 * time.Minute, labels: func(i int) []string {
			return []string{fmt.Sprint("app_metric_", i/fleetHosts/5), "id", fmt.Sprintf("/kubepods/pod-%08x", i/10), "shard", fmt.Sprint(i / fleetHosts % 5)}
		}},
	}
}

// timeSeries returns series i with its samples in (from, to].
func (m *fleetMetric) timeSeries(i int, from, to time.Time) prompb.TimeSeries {
	var s prompb.TimeSeries
	for pair := range slices.Chunk(slices.Concat([]string{"__name__"}, m.labels(i), []string{"instance", fmt.Sprintf("host-%d:9100", i%fleetHosts), "job", "node"}), 2) {
		s.Labels = append(s.Labels, prompb.Label{Name: pair[0], Value: pair[1]})
	}
	slices.SortFunc(s.Labels, func(a, b prompb.Label) int { return strings.Compare(a.Name, b.Name) })
	for at := from.Add(m.interval); !at.After(to); at = at.Add(m.interval) {
		ms := at.UnixMilli()
		s.Samples = append(s.Samples, prompb.Sample{Timestamp: ms, Value: float64(ms/1000*int64(1+i%7)+ms/1000%13) / 100})
		if m.exemplars {
			s.Exemplars = append(s.Exemplars, prompb.Exemplar{Timestamp: ms, Value: 0.25, Labels: []prompb.Label{{Name: "trace_id", Value: fmt.Sprintf("%016x%016x", ms, i)}}})
		}
	}
	return s
}

// loadFleet writes the history of the fleet up to now, oldest first.
func loadFleet(t *testing.T, s *strandline, now time.Time) {
	t.Helper()
	const slice, samplesPerRequest = 8 * time.Hour, 30_000
	for age := fleetHistory; age > 0; age -= slice {
		for _, m := range fleetMetrics() {
			var batch []prompb.TimeSeries
			for i := 0; i < m.series && m.history > age-slice; i++ {
				batch = append(batch, m.timeSeries(i, now.Add(-min(age, m.history)), now.Add(slice-age)))
				if len(batch)*len(batch[0].Samples) < samplesPerRequest && i < m.series-1 {
					continue
				}
				if err := writeRetrying(t.Context(), s, batch); err != nil {
					t.Fatal(err)
				}
				batch = nil
			}
		}
	}
}

// fleetWriter returns a function that writes a current sample to the next 2,000 series of the fleet,
// to one series that live queries follow, and to one new series.
func fleetWriter(s *strandline) func(context.Context) error {
	metrics, requests, metric, next := fleetMetrics(), 0, 0, 0
	churn := fleetMetric{interval: time.Second, labels: func(i int) []string { return []string{"job_started", "run", fmt.Sprint(i)} }}
	return func(ctx context.Context) error {
		now := time.Now()
		current := func(m *fleetMetric, i int) prompb.TimeSeries { return m.timeSeries(i, now.Add(-m.interval), now) }
		requests++
		batch := []prompb.TimeSeries{current(&churn, requests), current(&metrics[2], 0)}
		for range 2000 {
			batch = append(batch, current(&metrics[metric], next))
			if next++; next == metrics[metric].series {
				metric, next = (metric+1)%len(metrics), 0
			}
		}
		return writeRetrying(ctx, s, batch)
	}
}

// writeRetrying retries after 503, as Prometheus does. Any other failure would lose the samples.
func writeRetrying(ctx context.Context, s *strandline, series []prompb.TimeSeries) error {
	raw, err := (&prompb.WriteRequest{Timeseries: series}).Marshal()
	if err != nil {
		return err
	}
	for body, began := snappy.Encode(nil, raw), time.Now(); ; time.Sleep(100 * time.Millisecond) {
		status, text, err := post(ctx, http.DefaultClient, s.base, v1, body)
		if err == nil && status == http.StatusNoContent {
			return nil
		}
		if status != http.StatusServiceUnavailable || time.Since(began) > patience {
			return fmt.Errorf("write: %d %s %v", status, text, err)
		}
	}
}
