package e2e

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/push"
	"github.com/prometheus/common/expfmt"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

//tier:basic
func TestPushgatewayClient(t *testing.T) {
	t.Parallel()
	s := serveInProcess(t, t.TempDir())
	reg := prometheus.NewRegistry()
	rows := promauto.With(reg).NewGauge(prometheus.GaugeOpts{Name: "backup_rows"})
	promauto.With(reg).NewHistogram(prometheus.HistogramOpts{Name: "backup_seconds", Buckets: []float64{1}, NativeHistogramBucketFactor: 1.1}).Observe(0.5)
	for job, c := range map[string]struct {
		prefix string
		format expfmt.FormatType
	}{"protobuf": {"", expfmt.TypeProtoDelim}, "text/plain": {"/api/v1/import/prometheus", expfmt.TypeTextPlain}} {
		p := push.New(s.base+c.prefix, job).Gatherer(reg).Format(expfmt.NewFormat(c.format)).Grouping("path", "/var/lib").Grouping("empty", "")
		group := `{job="` + job + `",path="/var/lib",empty=""}`
		rows.Set(1)
		require.NoError(t, p.Push())
		awaitValue(t, s.base, "backup_rows"+group, "1")
		rows.Set(2)
		require.NoError(t, p.Add())
		awaitValue(t, s.base, "backup_rows"+group, "2")
		awaitValue(t, s.base, `backup_seconds_bucket{le="1.0"} and on (job) backup_rows`+group, "1")
		awaitValue(t, s.base, "push_time_seconds"+group+" <= bool timestamp(backup_rows)", "1")
	}
	awaitValue(t, s.base, "histogram_sum(backup_seconds)", "0.5")

	require.NoError(t, push.New(s.base, "protobuf").Grouping("path", "/var/lib").Grouping("empty", "").Delete())
	awaitValue(t, s.base, `absent({job="protobuf"})`, "1")
}

// TestDeltasMatchPrometheus sends the same delta metrics to Strandline and to a Prometheus that stores
// deltas and start timestamps natively. It compares them from the head and after a restart, except for the rates, which
// Prometheus extrapolates.
//
//tier:peers
func TestDeltasMatchPrometheus(t *testing.T) {
	t.Parallel()
	const features = "use-start-timestamps,promql-experimental-functions"
	dir, addr, promDir := t.TempDir(), freeAddr(t), t.TempDir()
	s, reference := serve(t, dir, "--promql-features="+features), "http://"+addr
	config := filepath.Join(promDir, "prometheus.yml")
	write(t, config, "")
	awaitReady(t, start(t, needPrometheus(t), "--config.file="+config, "--storage.tsdb.path="+filepath.Join(promDir, "data"), "--web.listen-address="+addr,
		"--web.enable-otlp-receiver", "--enable-feature=otlp-native-delta-ingestion,st-storage,"+features), reference+"/-/ready")
	begin := time.Now().Add(-time.Hour).Truncate(time.Second)
	end, total := sendDeltas(t, begin, reference, s.base)

	compare := func() {
		raw := url.Values{"query": {`{__name__=~"delta_.+"}[2h]`}}
		require.Len(t, seriesOf(t, reference, "query", raw), 7)
		require.Equal(t, seriesOf(t, reference, "query", raw), seriesOf(t, s.base, "query", raw))
		exprs := []string{
			"histogram_quantile(0.9, sum by (le) (sum_over_time(delta_classic_bucket[1m])))",
			"histogram_quantile(0.9, sum(sum_over_time(delta_native[1m])))",
		}
		for _, metric := range []string{"delta_requests_total", "delta_queue", "delta_classic_bucket", "delta_native"} {
			for _, format := range []string{"X", "start_timestamp(X)", "sum_over_time(X[1m])", "resets(X[1m])"} {
				exprs = append(exprs, strings.ReplaceAll(format, "X", metric))
			}
		}
		for _, expr := range exprs {
			params := url.Values{"query": {expr}, "start": {seconds(begin)}, "end": {seconds(end)}, "step": {"7"}}
			want := seriesOf(t, reference, "query_range", params)
			require.NotEmpty(t, want, expr)
			require.Equal(t, want, seriesOf(t, s.base, "query_range", params), expr)
		}
		for _, expr := range []string{"sum_over_time(delta_requests_total[401s])", "round(increase(delta_requests_total[401s]))"} {
			var v []struct{ Value [2]json.Number }
			require.NoError(t, query(t.Context(), s.base, "query", url.Values{"query": {expr}, "time": {seconds(end)}}, &v))
			got, err := v[0].Value[1].Int64()
			require.NoError(t, err)
			require.Equal(t, total, got, expr)
		}
	}
	compare()
	s.terminate(t)
	s = serve(t, dir, "--promql-features="+features)
	compare()
}

// sendDeltas exports 40 intervals of 10 seconds from an OpenTelemetry SDK to several servers. The counter
// is idle in some of them. It returns the end of the last interval and the total of the counter.
func sendDeltas(t *testing.T, begin time.Time, bases ...string) (end time.Time, total int64) {
	reader := sdkmetric.NewManualReader(sdkmetric.WithTemporalitySelector(func(sdkmetric.InstrumentKind) metricdata.Temporality { return metricdata.DeltaTemporality }))
	meter := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader), sdkmetric.WithView(
		sdkmetric.NewView(sdkmetric.Instrument{Name: "delta.classic"}, sdkmetric.Stream{Aggregation: sdkmetric.AggregationExplicitBucketHistogram{Boundaries: []float64{1}}}),
		sdkmetric.NewView(sdkmetric.Instrument{Name: "delta.native"}, sdkmetric.Stream{Aggregation: sdkmetric.AggregationBase2ExponentialHistogram{MaxSize: 40, MaxScale: 3}}),
	)).Meter("test")
	requests, err1 := meter.Int64Counter("delta.requests")
	queue, err2 := meter.Int64UpDownCounter("delta.queue")
	classic, err3 := meter.Float64Histogram("delta.classic")
	native, err4 := meter.Float64Histogram("delta.native")
	require.NoError(t, errors.Join(err1, err2, err3, err4))
	var exporters []*otlpmetrichttp.Exporter
	for _, base := range bases {
		e, err := otlpmetrichttp.New(t.Context(), otlpmetrichttp.WithEndpointURL(base+"/api/v1/otlp/v1/metrics"))
		require.NoError(t, err)
		exporters = append(exporters, e)
	}
	rng := rand.New(rand.NewPCG(3, 3))
	for i := range 40 {
		if n := rng.Int64N(100); i%7 != 3 {
			requests.Add(t.Context(), n)
			total += n
		}
		queue.Add(t.Context(), rng.Int64N(10)-5)
		for range 5 {
			classic.Record(t.Context(), rng.ExpFloat64())
			native.Record(t.Context(), rng.ExpFloat64())
		}
		var data metricdata.ResourceMetrics
		require.NoError(t, reader.Collect(t.Context(), &data))
		end = begin.Add(time.Duration(i+1) * 10 * time.Second)
		setInterval(&data, end.Add(-10*time.Second), end)
		for _, e := range exporters {
			require.NoError(t, e.Export(t.Context(), &data))
		}
	}
	return end, total
}

// setInterval replaces the timestamps that the SDK took from the clock. Each metric has one data point.
func setInterval(data *metricdata.ResourceMetrics, start, end time.Time) {
	for _, m := range data.ScopeMetrics[0].Metrics {
		switch d := m.Data.(type) {
		case metricdata.Sum[int64]:
			d.DataPoints[0].StartTime, d.DataPoints[0].Time = start, end
		case metricdata.Histogram[float64]:
			d.DataPoints[0].StartTime, d.DataPoints[0].Time = start, end
		case metricdata.ExponentialHistogram[float64]:
			d.DataPoints[0].StartTime, d.DataPoints[0].Time = start, end
		}
	}
}
