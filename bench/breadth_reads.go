package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/strandline-db/strandline/bench/peers"
)

// readFeature is a request that does not change the server.
type readFeature struct {
	feature
	httpCall
	// results is the JSON field below "data" with the list of results, or "." for "data" itself. If it is set, Strandline and
	// Prometheus must return equally many, and at least one unless mayBeEmpty is set.
	results    string
	mayBeEmpty bool
	headOnly   bool // a peer cannot read it from blocks
}

func newRead(name string, target float64, path string) readFeature {
	return readFeature{feature: feature{name: name, target: target}, httpCall: httpCall{method: http.MethodGet, path: path}}
}

func (f readFeature) withConstantWork() readFeature {
	f.constantWork = true
	return f
}

func (f readFeature) notIn(peer string) readFeature {
	f.lackedBy = peer
	return f
}

func (f readFeature) onlyFromHead() readFeature {
	f.headOnly = true
	return f
}

// The series that the reads select.
const (
	cpuMetric    = "container_cpu_usage_seconds_total"
	memoryMetric = "container_memory_working_set_bytes"
	// tracedSeries is the prefix of the serviceSeries that have exemplars, and histogramSeries that of the native histograms.
	tracedSeries    = "traced"
	histogramSeries = "latency"
)

// storeWindow is the time range of the stored samples.
type storeWindow struct{ start, end time.Time }

// path returns a request for the whole window with the given parameter, which is omitted if its value is empty.
func (w storeWindow) path(endpoint, parameter, value string) string {
	path := fmt.Sprintf("/api/v1/%s?start=%d&end=%d", endpoint, w.start.Unix(), w.end.Unix())
	if value != "" {
		path += "&" + parameter + "=" + url.QueryEscape(value)
	}
	return path
}

func (w storeWindow) readFeatures() ([]readFeature, error) {
	exports, err := w.exports()
	return append(append(w.lookups(), w.queries()...), exports...), err
}

func (w storeWindow) lookups() []readFeature {
	lookup := func(name, endpoint, selector string) readFeature {
		f := newRead(name, parityTarget, w.path(endpoint, "match[]", selector))
		f.results = "."
		return f
	}
	exemplars := func(name, expr string) readFeature {
		f := newRead(name, parityTarget, w.path("query_exemplars", "query", expr)).notIn(victoriaName)
		f.results = "."
		return f
	}
	noExemplars := exemplars("Exemplars, none stored", "sum(rate("+cpuMetric+"[5m]))").withConstantWork()
	noExemplars.mayBeEmpty = true

	return []readFeature{
		lookup("Label names", "labels", "").withConstantWork(),
		lookup("Label names of a metric", "labels", cpuMetric),
		lookup("Label values of `__name__`", "label/__name__/values", "").withConstantWork(),
		lookup("Label values of `__name__` in a namespace", "label/__name__/values", `{namespace="payments"}`),
		lookup("Label values of `pod`", "label/pod/values", ""),
		lookup("Label values of `namespace` of a metric", "label/namespace/values", "kube_pod_info"),
		lookup("Label values of `pod` of a metric in a namespace", "label/pod/values", `kube_pod_info{namespace="payments"}`),
		lookup("Label values of `pod` by substring", "label/pod/values", `{pod=~".*ments-api.*"}`),
		lookup("Series of a metric in a namespace", "series", `kube_pod_info{namespace="payments"}`),
		lookup("Series of a pod", "series", `{pod="monitoring-store-0"}`).withConstantWork(),
		noExemplars,
		exemplars("Exemplars of 20 series", `sum(rate(`+tracedSeries+`_m0[5m]))`).onlyFromHead(),
		newRead("`status/tsdb`", parityTarget, "/api/v1/status/tsdb").onlyFromHead(),
	}
}

func (w storeWindow) queries() []readFeature {
	query := func(name, expr string, span time.Duration) readFeature {
		r := request{expr: expr, end: w.end, span: span}
		if span > 0 {
			r.step = time.Minute
		}
		f := newRead(name, generalTarget, r.path())
		f.results = "result"
		return f
	}
	const (
		span     = 45 * time.Minute
		one      = tracedSeries + `_m0{pod="checkout-7d9f8b6c5d-00000", method="GET", status="200", path="/api/v1/resource0"}`
		cpuRate  = "rate(" + cpuMetric + "[5m])"
		payments = memoryMetric + `{namespace="payments"}`
	)

	return []readFeature{
		query("Instant query of one series", one, 0).withConstantWork(),
		query("Range query of one series", "rate("+one+"[5m])", span).withConstantWork(),
		query("Instant query of a namespace", payments, 0),
		query("Range query of a namespace", payments, span),
		query("Instant query of raw samples", payments+"[15m]", 0),
		query("Query of a pod pattern in a namespace", `sum(`+memoryMetric+`{namespace="payments", pod=~"payments-(api|store)-.*"})`, 0),
		query("Query of a negative pattern", `count(`+memoryMetric+`{container!~"istio.*|"})`, 0),
		query("Instant query of `sum by (rate)`", "sum by (namespace) ("+cpuRate+")", 0),
		query("Range query of `sum by (rate)`", "sum by (namespace) ("+cpuRate+")", span),
		query("Query with `topk`", "topk(5, "+cpuRate+")", 0),
		query("Query with a join", "sum by (workload) ("+payments+" * on (namespace, pod) group_left (workload) namespace_workload_pod:kube_pod_owner:relabel)", span),
		query("Query with a subquery", "max by (node) (max_over_time(sum by (node) ("+cpuRate+")[30m:1m]))", 0),
		query("Query with `quantile_over_time`", "max(quantile_over_time(0.9, "+memoryMetric+"[30m]))", 0),
		query("Query with `label_replace`", `count by (short) (label_replace(kube_pod_info, "short", "$1", "pod", "([a-z]+)-.*"))`, 0),
		query("Query with `count_values`", `count_values("cores", kube_pod_container_resource_requests)`, 0),
		query("Query with `sort_desc`", "sort_desc(sum by (pod) ("+memoryMetric+"))", 0),
		query("Query with `sort_by_label`", `sort_by_label(sum by (pod) (`+memoryMetric+`), "pod")`, 0),
		query("Query of native histograms", "histogram_quantile(0.9, sum by (path) (rate("+histogramSeries+"_m0[5m])))", span).notIn(victoriaName),
	}
}

func (w storeWindow) exports() ([]readFeature, error) {
	const selector = memoryMetric + `{namespace="payments"}`

	features := []readFeature{
		newRead("Export as JSON lines", generalTarget, w.path("export", "match[]", selector)).notIn(prometheusName),
		newRead("Export as CSV", generalTarget, w.path("export", "match[]", selector)+"&format=csv").notIn(prometheusName),
		newRead("Federation", generalTarget, "/federate?match[]="+url.QueryEscape(selector)).onlyFromHead(),
	}

	for name, responseType := range map[string]prompb.ReadRequest_ResponseType{
		"Remote read of samples": prompb.ReadRequest_SAMPLES,
		"Remote read of chunks":  prompb.ReadRequest_STREAMED_XOR_CHUNKS,
	} {
		req := prompb.ReadRequest{
			AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{responseType},
			Queries: []*prompb.Query{{
				StartTimestampMs: w.start.UnixMilli(),
				EndTimestampMs:   w.end.UnixMilli(),
				Matchers:         []*prompb.LabelMatcher{{Name: "__name__", Value: memoryMetric}, {Name: "namespace", Value: "payments"}},
			}},
		}
		raw, err := req.Marshal()
		if err != nil {
			return nil, err
		}

		f := newRead(name, generalTarget, "/api/v1/read").notIn(victoriaName)
		f.method = http.MethodPost
		f.header = remoteWriteHeader("")
		f.header.Set("Accept-Encoding", "identity")
		f.body = snappy.Encode(nil, raw)
		features = append(features, f)
	}
	return features, nil
}

// callOf returns the request for a server. Queries bypass the result caches.
func (f *readFeature) callOf(p *peers.Process) httpCall {
	call := f.httpCall
	if strings.Contains(call.path, "/query?") || strings.Contains(call.path, "/query_range?") {
		call.path += p.Query
	}

	// VictoriaMetrics has another path for CSV, and requires the columns.
	if path, isCSV := strings.CutSuffix(call.path, "&format=csv"); isCSV && product(p.Spec) == victoriaName {
		const columns = "__timestamp__:rfc3339,__name__,cluster,container,endpoint,id,image,instance,job,metrics_path,name,namespace," +
			"node,pod,prometheus,service,__value__"
		call.path = strings.Replace(path, "/export?", "/export/csv?", 1) + "&format=" + columns
	}
	return call
}

// measureRead checks the responses to a request, which also warms up the servers, and then measures it.
func (r *breadthRun) measureRead(ctx context.Context, servers []*peers.Process, f readFeature) error {
	if !r.selects(f.feature) {
		return nil
	}
	if err := f.check(ctx, servers); err != nil {
		return fmt.Errorf("%s, size %d: %w", f.name, r.size, err)
	}

	// The client does not decompress the responses, so that it leaves the cores to the server.
	if f.header == nil {
		f.header = http.Header{"Accept-Encoding": {"gzip"}}
	}
	return r.compare(f.feature, breadthRounds, func(server int) (time.Duration, error) {
		p := servers[server]
		call := f.callOf(p)
		return repeatFor(p, func() error { return call.send(ctx, p, io.Discard) })
	})
}

// check fails if a response is empty, or if the servers with Prometheus' semantics return different numbers of results.
func (f *readFeature) check(ctx context.Context, servers []*peers.Process) error {
	want := -1
	for _, p := range servers {
		if product(p.Spec) == f.lackedBy {
			continue
		}

		var body bytes.Buffer
		if err := f.callOf(p).send(ctx, p, &body); err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
		count, err := f.countResults(body.Bytes())
		if err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
		if count == 0 && !f.mayBeEmpty {
			return fmt.Errorf("%s returned no results", p.Name)
		}

		if f.results == "" || product(p.Spec) == victoriaName {
			continue
		}
		if want >= 0 && count != want {
			return fmt.Errorf("%s returned %d results, and %s returned %d", servers[0].Name, want, p.Name, count)
		}
		want = count
	}
	return nil
}

// countResults returns the length of the list of results, or that of the body if the response has no such list.
func (f *readFeature) countResults(body []byte) (int, error) {
	switch f.results {
	case "":
		return len(body), nil
	case ".":
		var response struct{ Data []json.RawMessage }
		err := json.Unmarshal(body, &response)
		return len(response.Data), err
	}

	var response struct{ Data map[string]json.RawMessage }
	if err := json.Unmarshal(body, &response); err != nil {
		return 0, err
	}
	var list []json.RawMessage
	err := json.Unmarshal(response.Data[f.results], &list)
	return len(list), err
}
