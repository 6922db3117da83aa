package ingest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

const typeFamilies = "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited"

func encodeFamilies(t testing.TB, families ...*dto.MetricFamily) string {
	var b strings.Builder
	for _, f := range families {
		_, err := protodelim.MarshalTo(&b, f)
		require.NoError(t, err)
	}
	return b.String()
}

// allMetricTypes returns a body with every type of metric, and with exemplars.
func allMetricTypes(t testing.TB) string {
	reg := prometheus.NewRegistry()
	f, trace := promauto.With(reg), prometheus.Labels{"trace_id": "a1"}
	f.NewCounter(prometheus.CounterOpts{Name: "c_total", Help: "Counts."}).(prometheus.ExemplarAdder).AddWithExemplar(3, trace)
	f.NewGaugeVec(prometheus.GaugeOpts{Name: "g"}, []string{"Z", "a"}).WithLabelValues("1", "2").Set(-1.5)
	f.NewUntypedFunc(prometheus.UntypedOpts{Name: "u"}, func() float64 { return 4 })
	f.NewSummary(prometheus.SummaryOpts{Name: "s", Objectives: map[float64]float64{0.5: 0.1, 1: 0}}).Observe(2)
	f.NewHistogram(prometheus.HistogramOpts{Name: "classic", Buckets: []float64{1, 2.5}}).(prometheus.ExemplarObserver).ObserveWithExemplar(9, trace)
	f.NewHistogram(prometheus.HistogramOpts{Name: "both", Buckets: []float64{1}, NativeHistogramBucketFactor: 2}).Observe(-3)
	f.NewHistogram(prometheus.HistogramOpts{Name: "empty", NativeHistogramBucketFactor: 2, NativeHistogramZeroThreshold: prometheus.NativeHistogramZeroThresholdZero})
	f.NewHistogram(prometheus.HistogramOpts{Name: "native", NativeHistogramBucketFactor: 1.1}).(prometheus.ExemplarObserver).ObserveWithExemplar(5, trace)
	families, err := reg.Gather()
	require.NoError(t, err)
	return encodeFamilies(t, append(families, &dto.MetricFamily{Name: new("floats"), Type: dto.MetricType_GAUGE_HISTOGRAM.Enum(), Metric: []*dto.Metric{{
		TimestampMs: new(int64(1700000000000)),
		Histogram:   &dto.Histogram{SampleCountFloat: new(1.5), PositiveSpan: []*dto.BucketSpan{{Length: new(uint32(1))}}, PositiveCount: []float64{1.5}},
	}}})...)
}

func histogramText(h *histogram.Histogram, fh *histogram.FloatHistogram) string {
	if h != nil {
		return fmt.Sprint(h, h.CounterResetHint)
	}
	return fmt.Sprint(fh, fh.CounterResetHint)
}

// TestFamiliesMatchPrometheus compares labels, timestamps, start timestamps and values with the parser
// that Prometheus uses for scrapes.
func TestFamiliesMatchPrometheus(t *testing.T) {
	const defaultTS = 7
	body := []byte(allMetricTypes(t))
	var want, got []string
	for p := textparse.NewProtobufParser(body, false, true, false, false, labels.NewSymbolTable()); ; {
		entry, err := p.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		var ts *int64
		var value any
		switch entry {
		case textparse.EntrySeries:
			_, ts, value = p.Series()
		case textparse.EntryHistogram:
			_, at, h, fh := p.Histogram()
			ts, value = at, histogramText(h, fh)
		default:
			continue
		}
		if ts == nil {
			ts = new(int64(defaultTS))
		}
		var ls labels.Labels
		p.Labels(&ls)
		want = append(want, fmt.Sprintln(ls, *ts, p.StartTimestamp(), value))
	}
	require.NoError(t, parseFamilies(body, defaultTS, newTextBatch(func(b *model.Batch) error {
		for _, s := range b.Series {
			for i := s.From; i < s.To; i++ {
				got = append(got, fmt.Sprintln(model.KeyLabels(s.Key), b.T[i], temporality.Start(b.ST[i]), b.V[i]))
			}
			for _, h := range b.Hist[s.HFrom:s.HTo] {
				got = append(got, fmt.Sprintln(model.KeyLabels(s.Key), h.T, temporality.Start(h.ST), histogramText(h.H, h.FH)))
			}
		}
		require.Len(t, b.Exemplars, 4)
		require.Equal(t, `{trace_id="a1"}`, model.KeyLabels(b.Exemplars[0].Labels).String())
		require.Contains(t, b.Metadata, model.Metadata{Metric: "c_total", Type: "counter", Help: "Counts."})
		return nil
	})))
	require.Len(t, want, 23)
	require.ElementsMatch(t, want, got)
}

func TestInvalidFamilies(t *testing.T) {
	family := func(typ dto.MetricType, metrics ...*dto.Metric) string {
		return encodeFamilies(t, &dto.MetricFamily{Name: new("m"), Type: &typ, Metric: metrics})
	}
	label := func(value string) *dto.LabelPair { return &dto.LabelPair{Name: new("a"), Value: &value} }
	field := func(number protowire.Number, contents string) string {
		return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), contents))
	}
	buckets := func(n int, labels string) string {
		var list []byte
		for i := range n { // Equal bounds would be a duplicate series.
			list = protowire.AppendFixed64(append(list, "\x1a\x09\x11"...), math.Float64bits(float64(i)))
		}
		return string(protowire.AppendString(nil, field(familyName, "m")+"\x18\x04"+field(familyMetric, labels+field(7, string(list)))))
	}
	for name, c := range map[string]struct {
		body    string
		code    int
		message string
	}{
		"truncated":       {allMetricTypes(t)[:30], 400, "truncated protobuf"},
		"zero bytes":      {strings.Repeat("\x00", 1<<20), 400, "truncated protobuf"},
		"unknown type":    {family(9), 400, "truncated protobuf"},
		"wrong value":     {family(dto.MetricType_COUNTER, &dto.Metric{Gauge: &dto.Gauge{}}), 400, "no value of the family's type, counter"},
		"nanoseconds":     {family(dto.MetricType_GAUGE, &dto.Metric{Gauge: &dto.Gauge{}, TimestampMs: new(int64(17e17))}), 400, "expected milliseconds"},
		"duplicate label": {family(dto.MetricType_GAUGE, &dto.Metric{Gauge: &dto.Gauge{}, Label: []*dto.LabelPair{label("1"), label("2")}}), 400, "bad labels"},
		"missing buckets": {family(dto.MetricType_HISTOGRAM, &dto.Metric{Histogram: &dto.Histogram{PositiveSpan: []*dto.BucketSpan{{Length: new(uint32(2))}}}}), 400, "bad sample: histogram"},
		"many buckets":    {buckets(1<<18, ""), 413, "bytes of memory"},
		"repeated labels": {buckets(10_000, field(1, field(1, "a")+field(2, strings.Repeat("x", 100_000)))), 413, "expands to"},
	} {
		pool := semaphore.NewWeighted(64 << 20)
		h := newHandler(t, &store{}, &Options{MaxBodyBytes: 8 << 20, Memory: pool})
		res := call(t, h, "PUT /metrics/job/a", gzipped(c.body), "Content-Type", typeFamilies, "Content-Encoding", "gzip")
		require.Equal(t, c.code, res.StatusCode(), "%s: %s", name, res.Body())
		require.Contains(t, string(res.Body()), c.message, name)
		require.True(t, pool.TryAcquire(64<<20), "%s: memory was not released", name)
	}
}

// FuzzFamilies checks that only valid series and histograms reach the storage.
func FuzzFamilies(f *testing.F) {
	f.Add([]byte(allMetricTypes(f)))
	f.Fuzz(func(t *testing.T, body []byte) {
		original := bytes.Clone(body)
		_ = parseFamilies(body, 7, newTextBatch(func(b *model.Batch) error {
			for _, s := range b.Series {
				require.NoError(t, model.CheckKey(s.Key))
			}
			for i := range b.Hist {
				require.NoError(t, validate(&b.Hist[i]))
			}
			return nil
		}))
		require.Equal(t, original, body)
	})
}
