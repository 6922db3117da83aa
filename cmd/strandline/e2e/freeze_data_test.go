package e2e

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/golang/snappy"
	promvalue "github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"
)

const (
	frozenDay    = 24 * time.Hour
	frozenWindow = 28 * frozenDay // of a cold block

	// The cold windows that have samples, counted backwards from the one in which the data is frozen.
	frozenHistoryWindow = 3
	frozenMeterWindow   = 4
	frozenTierWindow    = 6
	frozenTierAfter     = "130d" // Only frozenTierWindow is older.
)

// frozenWindowStart returns the start of the nth cold window before the one that contains a time.
func frozenWindowStart(at time.Time, n int64) time.Time {
	width := frozenWindow.Milliseconds()
	return time.UnixMilli((at.UnixMilli()/width - n) * width).UTC()
}

// frozenFloats returns a series of the ledger with n samples. The labels are pairs of a name and a value.
func frozenFloats(metric string, from time.Time, interval time.Duration, n int, valueAt func(i int) float64, labels ...string) prompb.TimeSeries {
	s := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: metric}}}
	if !slices.Contains(labels, "source") {
		labels = append(labels, "source", "ledger")
	}
	for pair := range slices.Chunk(labels, 2) {
		s.Labels = append(s.Labels, prompb.Label{Name: pair[0], Value: pair[1]})
	}
	slices.SortFunc(s.Labels, func(a, b prompb.Label) int { return strings.Compare(a.Name, b.Name) })

	for i := range n {
		s.Samples = append(s.Samples, prompb.Sample{Timestamp: from.Add(time.Duration(i) * interval).UnixMilli(), Value: valueAt(i)})
	}
	return s
}

func frozenRamp(i int) float64 { return float64(3 * i) }

// writeTarget writes n scrapes of a target: a series for each encoding of floats, with the same jitter, and exemplars.
func (r *freezeRun) writeTarget(instance string, from time.Time, n int) {
	r.t.Helper()
	random := rand.New(rand.NewPCG(1, uint64(n)))
	special := []float64{math.NaN(), math.Inf(1), math.Inf(-1), math.MaxFloat64, math.SmallestNonzeroFloat64, math.Float64frombits(promvalue.StaleNaN)}
	total := 0.0
	counter := func(i int) float64 {
		total += float64(random.IntN(1000))
		if i == n/2 {
			total = 0
		}
		return total
	}

	const interval = 15 * time.Second
	labels := []string{"instance", instance, "city", "Zürich"}
	series := []prompb.TimeSeries{
		frozenFloats("frozen_requests_total", from, interval, n, counter, labels...),
		frozenFloats("frozen_celsius", from, interval, n, func(int) float64 { return float64(random.IntN(4000)-1000) / 100 }, labels...),
		frozenFloats("frozen_up", from, interval, n, func(int) float64 { return 1 }, labels...),
		frozenFloats("frozen_noise", from, interval, min(n, 100), func(int) float64 { return random.NormFloat64() }, labels...),
		frozenFloats("frozen_special", from, interval, 2*len(special), func(i int) float64 { return special[i%len(special)] }, labels...),
	}
	for i := range n {
		jitter := 1 + random.Int64N(40)
		for _, s := range series {
			if i < len(s.Samples) {
				s.Samples[i].Timestamp += jitter
			}
		}
	}
	for i, s := range series[0].Samples[:5] {
		trace := []prompb.Label{{Name: "trace_id", Value: fmt.Sprint(instance, i)}}
		series[0].Exemplars = append(series[0].Exemplars, prompb.Exemplar{Labels: trace, Value: float64(i) / 4, Timestamp: s.Timestamp})
	}
	r.write(series...)

	// The last sample of frozen_special is a stale marker, which a range selector omits.
	afterMarker := from.Add(time.Duration(2*len(special)) * interval)
	r.expectValue("stale-"+instance, fmt.Sprintf("absent(frozen_special{instance=%q})", instance), afterMarker, 1)
}

// writeHistory writes a cold window with an HA pair whose pods are replaced daily, and half a day that is dense enough for rollups.
func (r *freezeRun) writeHistory() {
	r.t.Helper()
	start := frozenWindowStart(r.made, frozenHistoryWindow)
	var series []prompb.TimeSeries
	for day := range int(frozenWindow / frozenDay) {
		for pod := range 6 {
			from := start.Add(time.Duration(day)*frozenDay + time.Duration(pod)*4*time.Hour)
			name := fmt.Sprint(day, "-", pod)
			// The second sender has only samples of the first, so the result does not depend on which one is selected.
			series = append(series, frozenFloats("frozen_churned", from, time.Minute, 10, frozenRamp, "pod", name, "__replica__", "a"),
				frozenFloats("frozen_churned", from, time.Minute, 7, frozenRamp, "pod", name, "__replica__", "b"))
		}
	}
	r.write(series...)
	r.writeDense("cold", start.Add(10*frozenDay))
}

// writeDense writes half a day of a target, and records the results of queries that rollups can serve.
func (r *freezeRun) writeDense(instance string, from time.Time) {
	r.t.Helper()
	r.writeTarget(instance, from, 12*240)
	for name, expr := range map[string]string{"rate": "rate(frozen_requests_total[1h])", "max": "max_over_time(frozen_celsius[1h])"} {
		steps := form("query", expr, "start", from.Add(time.Hour).Unix(), "end", from.Add(12*time.Hour).Unix(), "step", 3600)
		r.record(name+"-"+instance, "", "/api/v1/query_range?"+steps)
	}
}

// writeHistograms writes native histograms with integers, with floats and with custom buckets.
func (r *freezeRun) writeHistograms(instance string, from time.Time) {
	r.t.Helper()
	for kind, sample := range map[string]func(at, i int64) prompb.Histogram{
		"integer": func(at, i int64) prompb.Histogram {
			return prompb.FromIntHistogram(at, tsdbutil.GenerateTestHistogram(i))
		},
		"float": func(at, i int64) prompb.Histogram {
			return prompb.FromFloatHistogram(at, tsdbutil.GenerateTestFloatHistogram(i))
		},
		"custom": func(at, i int64) prompb.Histogram {
			return prompb.FromIntHistogram(at, tsdbutil.GenerateTestCustomBucketsHistogram(i))
		},
	} {
		series := frozenFloats("frozen_latency", from, 0, 0, nil, "instance", instance, "kind", kind)
		for i := range int64(30) {
			series.Histograms = append(series.Histograms, sample(from.UnixMilli()+i*15_000, i%20))
		}
		r.write(series)
	}

	expr := fmt.Sprintf("histogram_quantile(0.9, rate(frozen_latency{instance=%q}[10m]))", instance)
	r.record("quantile-"+instance, "", "/api/v1/query?"+form("query", expr, "time", from.Add(8*time.Minute).Unix()))
}

// writeMetadata describes n new metrics. Each has a sample, so that its metadata does not expire.
func (r *freezeRun) writeMetadata(n int) {
	r.t.Helper()
	var request prompb.WriteRequest
	for i := range n {
		number := len(r.ledger.Metadata) + i
		metric := fmt.Sprint("frozen_described_", number)
		help := "Help"
		for random := rand.New(rand.NewPCG(2, uint64(number))); len(help) < 500; {
			help += fmt.Sprintf(" %x", random.Uint64())
		}
		request.Metadata = append(request.Metadata, prompb.MetricMetadata{MetricFamilyName: metric, Type: prompb.MetricMetadata_GAUGE, Unit: "bytes", Help: help})
		request.Timeseries = append(request.Timeseries, frozenFloats(metric, r.made.Add(-time.Hour), 0, 1, frozenRamp))
	}
	r.writeRequest(&request)
}

// writeMeters writes an hour of series that the retention rules downsample. Aligned queries must keep their results.
func (r *freezeRun) writeMeters(from time.Time) {
	r.t.Helper()
	const meters, samples = 8, 240
	var sum int64
	for m := range meters {
		watts := func(i int) float64 {
			sum += int64(100 + (i+m)%7)
			return float64(100 + (i+m)%7)
		}
		r.write(frozenFloats("frozen_watts", from.Add(time.Second), 15*time.Second, samples, watts, "source", "meter", "meter", fmt.Sprint(m)))
	}

	end := from.Add(time.Hour)
	r.expectValue("downsampled-count", "sum(count_over_time(frozen_watts[1h]))", end, meters*samples)
	r.expectValue("downsampled-sum", "sum(sum_over_time(frozen_watts[1h]))", end, sum)
	r.expectValue("downsampled-max", "max(max_over_time(frozen_watts[1h]))", end, 106)
}

// importDownsampled imports a half hour that represents 60 samples with a sum of 130.
func (r *freezeRun) importDownsampled(from time.Time) {
	r.t.Helper()
	at := from.UnixMilli()
	r.send(http.MethodPost, "/api/v1/import", "application/json", fmt.Sprintf(
		`{"metric":{"__name__":"frozen_imported"},"values":[1,3,3],"timestamps":[%d,%d,%d],"downsampled":{"dropped":[49,8,0],"excess":[50,0,0],"before":%d}}`+"\n",
		at+1000, at+1_501_000, at+1_771_000, at+3_600_000))
	r.expectValue("imported-count", "sum(count_over_time(frozen_imported[1h]))", from.Add(time.Hour), 60)
	r.expectValue("imported-sum", "sum(sum_over_time(frozen_imported[1h]))", from.Add(time.Hour), 130)
}

// writeStartTimestamp writes a counter with remote write 2.0.
func (r *freezeRun) writeStartTimestamp(at time.Time) {
	r.t.Helper()
	started := at.Add(-time.Minute).UnixMilli()
	request := writev2.Request{Symbols: []string{"", "__name__", "started_total"}, Timeseries: []writev2.TimeSeries{{
		LabelsRefs: []uint32{1, 2},
		Metadata:   writev2.Metadata{Type: writev2.Metadata_METRIC_TYPE_COUNTER},
		Samples:    []writev2.Sample{{Timestamp: at.UnixMilli(), StartTimestamp: started, Value: 5}},
	}}}
	raw, err := request.Marshal()
	require.NoError(r.t, err)
	r.send(http.MethodPost, "/api/v1/write", v2, string(snappy.Encode(nil, raw)))
	r.addCheck("start-timestamp", frozenCheck{Source: "ledger", Path: "/api/v1/export?" + form("match[]", "started_total", "start", 0),
		Contains: []string{fmt.Sprintf(`"start_timestamps":[%d]`, started)}})
}

// writeDeltas sends OpenTelemetry deltas.
func (r *freezeRun) writeDeltas(from time.Time) {
	r.t.Helper()
	end, total := sendDeltas(r.t, from, r.s.base)
	r.expectValue("delta-sum", "floor(sum(increase(delta_requests_total[10m])))", end, total)
	r.expectValue("delta-histogram", "floor(histogram_count(sum(increase(delta_native[10m]))))", end, 200)
}

// saveDashboard saves a version of a dashboard for each title.
func (r *freezeRun) saveDashboard(id string, titles ...string) {
	r.t.Helper()
	for _, title := range titles {
		write(r.t, r.path(id+".yaml"), "title: "+title+"\nrows: [{panels: [{type: graph, min: 0, queries: [{expr: frozen_celsius}]}]}]\n")
		r.command("dashboard", "import", r.path(id+".yaml"), "--replace", "--server", r.s.base)
	}
	r.expect("dashboard-"+id, "/api/v1/dashboards/"+id, titles[len(titles)-1], `"expr":"frozen_celsius"`, `"min":0`)
	if len(titles) > 1 && r.since("0.3.0") {
		r.expect("versions-"+id, "/api/v1/dashboard_versions?dashboard="+id, titles[0])
	}
}

// subscribe creates an alert subscription that never fires.
func (r *freezeRun) subscribe() {
	r.t.Helper()
	r.send(http.MethodPost, "/api/v1/alerts/subscribe", "application/json",
		`{"metric":"frozen_celsius","comparison":"gt","threshold":451,"notification_method":"webhook","url":"http://`+freeAddr(r.t)+`"}`)
	r.expect("subscription", "/api/v1/alerts/subscribe", `"metric":"frozen_celsius"`, `"threshold":451`)
}

// saveRules stores a group with a firing alert, and an SLO.
func (r *freezeRun) saveRules() {
	r.t.Helper()
	r.send(http.MethodPost, "/config/v1/rules/frozen", "application/yaml",
		`{name: stored, interval: 2s, rules: [{record: "answer:constant", expr: vector(42)}, {alert: Always, expr: vector(1), for: 2s}]}`)
	r.send(http.MethodPut, "/api/v1/slo/checkout", "application/json", `{"target":99.5,"good":"checkout_good_total","total":"checkout_total"}`)
	r.expect("rules", "/api/v1/rules", `"name":"answer:constant"`, `"query":"vector(42)"`, `"state":"firing"`)
	r.expect("slo", "/api/v1/slo/checkout", "99.5", "checkout_good_total")
}
