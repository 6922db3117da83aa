package scrapepage

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/value"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// storedSample is a sample of a batch. The value of a native histogram is its sum.
type storedSample struct {
	value string
	start int64
}

// store scrapes a response, and returns its samples by series.
func (f *fixture) store(t *testing.T, contentType string, body []byte) map[string]storedSample {
	r := f.read(t, Response{ContentType: contentType, Body: bytes.NewReader(body)})
	defer r.Release()
	require.NoError(t, r.Err)
	b := f.page.pool.NewBatch(r.Samples())
	defer b.Release()
	f.table.Resolve(&f.list, r, b)
	defer f.table.Stored(&f.list, b)

	samples := map[string]storedSample{}
	for i, s := range b.Series {
		require.NoError(t, b.CheckSeries(i))
		var v float64
		var start int64
		if s.To > s.From {
			v = b.V[s.From]
			start = b.StartAt(s.From)
		} else {
			v = b.Hist[s.HFrom].H.Sum
			start = b.Hist[s.HFrom].ST
		}
		require.True(t, start == 0 || temporality.Of(start) == temporality.Cumulative)

		text := fmt.Sprint(v)
		if value.IsStaleNaN(v) {
			text = "stale"
		}
		samples[strings.TrimPrefix(model.KeyLabels(s.Key).String(), "{__name__=")] = storedSample{text, temporality.Start(start)}
	}
	return samples
}

func TestCreatedLines(t *testing.T) {
	const text = `# TYPE c counter
c_total{id="none"} 1
c_total{id="after",x="y"} 2 # {trace="a"} 1
c_created{x="y",id="after"} 20.5
c_created{id="before"} 30
c_total{id="before"} 3
c_total{id="invalid"} 4
c_created{id="invalid"} NaN
c_total{le="1"} 5
c_total{le="2"} 6
c_created{le="2"} 60
c_other_created{le="2"} 7
# TYPE kube_pod_created gauge
kube_pod_created 8
# TYPE "s.t" summary
{"s.t",quantile="0.5"} 9
{"s.t_count"} 10
{"s.t_created"} 90
# TYPE h histogram
h_bucket{le="+Inf"} 11
h_count 11
h_sum 12
h_created 110
# EOF
`
	for _, convert := range []bool{false, true} {
		want := map[string]storedSample{
			`"c_total", id="none"}`: {"1", 0}, `"c_total", id="after", x="y"}`: {"2", 20_500}, `"c_total", id="before"}`: {"3", 30_000},
			`"c_total", id="invalid"}`: {"4", 0}, `"c_total", le="1"}`: {"5", 0}, `"c_total", le="2"}`: {"6", 60_000},
			`"c_other_created", le="2"}`: {"7", 0}, `"kube_pod_created"}`: {"8", 0},
			`"s.t", quantile="0.5"}`: {"9", 90_000}, `"s.t_count"}`: {"10", 90_000},
			`"h_bucket", le="+Inf"}`: {"11", 110_000}, `"h_count"}`: {"11", 110_000}, `"h_sum"}`: {"12", 110_000},
		}
		if convert {
			want[`"h"}`] = storedSample{"12", 110_000}
		}

		for _, window := range []int{16, 64, windowBytes} {
			f := newFixture(NewTable())
			f.setWindow(window)
			f.page.parserOptions.ConvertClassicHistogramsToNHCB = convert
			f.page.parserOptions.KeepClassicOnClassicAndNativeHistograms = true
			for range 2 { // The second scrape knows the lines.
				require.Equal(t, want, f.store(t, openMetricsType, []byte(text)))
			}
		}
	}
}

func TestCreatedSeriesFollowsItsType(t *testing.T) {
	const asGauge = "# TYPE a counter\na_total 1\n# TYPE a_created gauge\na_created 5\n# EOF\n"
	const asStart = "# TYPE a counter\na_total 1\na_created 5\n# EOF\n"
	f := newFixture(NewTable())
	for range 2 {
		require.Equal(t, map[string]storedSample{`"a_total"}`: {"1", 0}, `"a_created"}`: {"5", 0}}, f.store(t, openMetricsType, []byte(asGauge)))
		require.Equal(t, map[string]storedSample{`"a_total"}`: {"1", 5000}, `"a_created"}`: {"stale", 0}}, f.store(t, openMetricsType, []byte(asStart)))
	}
}

// clientFamilies returns about 1,700 series of a service that uses client_golang. With exemplars, its histograms are also native.
func clientFamilies(t testing.TB, exemplars bool) []*dto.MetricFamily {
	rng := rand.New(rand.NewPCG(1, 1))
	registry := prometheus.NewRegistry()
	names := []string{"code", "handler", "method"}
	for i := range 5 {
		histogramOptions := prometheus.HistogramOpts{Name: fmt.Sprintf("app_stage%d_duration_seconds", i), Help: "Duration."}
		if exemplars {
			histogramOptions.NativeHistogramBucketFactor = 1.1
		}
		histograms := prometheus.NewHistogramVec(histogramOptions, names)
		counters := prometheus.NewCounterVec(prometheus.CounterOpts{Name: fmt.Sprintf("app_stage%d_requests_total", i), Help: "Requests."}, names)
		gauges := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: fmt.Sprintf("app_stage%d_in_flight", i), Help: "Requests."}, names)
		summaries := prometheus.NewSummaryVec(prometheus.SummaryOpts{Name: fmt.Sprintf("app.stage%d.size", i), Help: "Size.",
			Objectives: map[float64]float64{0.5: 0.05, 0.99: 0.001, 1: 0}}, []string{"Zone", "handler", "tier"})
		registry.MustRegister(histograms, counters, gauges, summaries)

		for k := range 100 {
			values := []string{fmt.Sprint(200 + k%5), fmt.Sprint("/api/v1/resource", k/5), "GET"}
			counters.WithLabelValues(values...).Add(float64(rng.IntN(100_000)))
			if k%2 == 0 {
				gauges.WithLabelValues(values...).Set(float64(rng.IntN(100)))
			}
			for n := 0; k%10 == 0 && n < 100; n++ {
				summaries.WithLabelValues(values...).Observe(float64(rng.IntN(10_000)))
				histograms.WithLabelValues(values...).Observe(rng.ExpFloat64())
			}
			if exemplars && k%10 == 0 {
				trace := prometheus.Labels{"trace_id": fmt.Sprint(k)}
				counters.WithLabelValues(values...).(prometheus.ExemplarAdder).AddWithExemplar(1, trace)
				histograms.WithLabelValues(values...).(prometheus.ExemplarObserver).ObserveWithExemplar(float64(k), trace)
			}
		}
	}

	families, err := registry.Gather()
	require.NoError(t, err)
	return families
}

func encodeAs(t testing.TB, contentType string, families []*dto.MetricFamily) []byte {
	formats := map[string]expfmt.FormatType{textType: expfmt.TypeTextPlain, openMetricsType: expfmt.TypeOpenMetrics, protobufType: expfmt.TypeProtoDelim}
	var body bytes.Buffer
	encoder := expfmt.NewEncoder(&body, expfmt.NewFormat(formats[contentType]).WithEscapingScheme(commonmodel.NoEscaping), expfmt.WithCreatedLines())
	for _, family := range families {
		require.NoError(t, encoder.Encode(family))
	}
	require.NoError(t, encoder.(expfmt.Closer).Close())
	return body.Bytes()
}

func TestFormatsGiveTheSameSeries(t *testing.T) {
	families := clientFamilies(t, true)
	want := newFixture(NewTable()).store(t, textType, encodeAs(t, textType, families))
	require.Contains(t, want, `{Zone="200", __name__="app.stage0.size_count", handler="/api/v1/resource0", tier="GET"}`)

	for _, contentType := range []string{protobufType, openMetricsType} {
		f, body := newFixture(NewTable()), encodeAs(t, contentType, families)
		for range 2 { // The second scrape knows the series.
			got := f.store(t, contentType, body)
			require.Len(t, got, len(want))
			for series, x := range got {
				require.Equal(t, want[series].value, x.value, series)
				require.Equal(t, strings.Contains(series, "in_flight"), x.start == 0, series)
			}
		}
	}
}

func TestKnownSeriesWithStartsDoNotAllocate(t *testing.T) {
	for _, contentType := range []string{protobufType, openMetricsType} {
		f, body := newFixture(nil), encodeAs(t, contentType, clientFamilies(t, false))
		read := func() { f.read(t, Response{ContentType: contentType, Body: bytes.NewReader(body)}).Release() }
		read()
		require.Less(t, testing.AllocsPerRun(20, read), 150.0, contentType)
	}
}

// BenchmarkFormats reads the same compressed page of a service in each format, and builds its batch. Text has no starts.
func BenchmarkFormats(b *testing.B) {
	families := clientFamilies(b, false)
	for name, contentType := range map[string]string{"text": textType, "openmetrics": openMetricsType, "protobuf": protobufType} {
		b.Run(name, func(b *testing.B) {
			f, body := newFixture(NewTable()), compress(string(encodeAs(b, contentType, families)))
			samples := 0
			b.ReportAllocs()
			for b.Loop() {
				r := f.read(b, Response{ContentType: contentType, ContentEncoding: "gzip", Body: bytes.NewReader(body)})
				samples += r.Samples()
				batch := f.page.pool.NewBatch(r.Samples())
				f.table.Resolve(&f.list, r, batch)
				f.table.Stored(&f.list, batch)
				batch.Release()
				r.Release()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(samples), "ns/sample")
		})
	}
}
