package scrapepage

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/strandline-db/strandline/server/ingest"
)

const protobufType = "application/vnd.google.protobuf"

func encodeFamilies(t testing.TB, families ...*dto.MetricFamily) []byte {
	var body bytes.Buffer
	for _, family := range families {
		_, err := protodelim.MarshalTo(&body, family)
		require.NoError(t, err)
	}
	return body.Bytes()
}

func counterFamily(name string, metrics ...*dto.Metric) *dto.MetricFamily {
	return &dto.MetricFamily{Name: &name, Help: new("Help."), Unit: new("bytes"), Type: dto.MetricType_COUNTER.Enum(), Metric: metrics}
}

// counter returns a metric with the given label names and values.
func counter(v float64, pairs ...string) *dto.Metric {
	m := &dto.Metric{Counter: &dto.Counter{Value: &v, CreatedTimestamp: &timestamppb.Timestamp{Seconds: 1, Nanos: 2}}}
	for pair := range slices.Chunk(pairs, 2) {
		m.Label = append(m.Label, &dto.LabelPair{Name: &pair[0], Value: &pair[1]})
	}
	return m
}

func TestKnownMetricsAreNotParsed(t *testing.T) {
	var families []*dto.MetricFamily
	for i := range 10 {
		family := counterFamily(fmt.Sprint("metric", i))
		for k := range 1000 {
			family.Metric = append(family.Metric, counter(1, "pod", fmt.Sprintf("application-%060d", k), "namespace", "production"))
		}
		families = append(families, family)
	}
	f, body := newFixture(nil), encodeFamilies(t, families...)
	read := func() (memory int64) {
		r := f.read(t, Response{ContentType: protobufType, Body: bytes.NewReader(body)})
		defer r.Release()
		require.NoError(t, r.Err)
		require.Equal(t, 10_000, r.Samples())
		return r.Memory()
	}
	read()
	require.Less(t, testing.AllocsPerRun(5, func() { read() }), 150.0)
	require.Less(t, read()-f.page.retainedBytes(), int64(len(body)/2), "the response is not buffered")
}

// lacksReference reports whether a response has an untyped metric. If the value of that is omitted, Prometheus repeats the
// previous one.
func lacksReference(body []byte) bool {
	p, _ := textparse.New(body, protobufType, nil, textparse.ParserOptions{IgnoreNativeHistograms: true})
	for _, err := p.Next(); err == nil; _, err = p.Next() {
		if _, metricType := p.Type(); metricType == "unknown" {
			return true
		}
	}
	return false
}

// boundFamilies returns a summary with the given quantiles, and a native histogram that has them as its classic buckets.
func boundFamilies(bounds []float64) []*dto.MetricFamily {
	pairs := counter(0, "z", "1", "A", "2", "m", "3").Label
	created := &timestamppb.Timestamp{Seconds: 5, Nanos: 7e6}
	exemplar := &dto.Exemplar{Label: pairs, Value: new(1.0), Timestamp: created}
	summary := &dto.Summary{SampleCount: new(uint64(9)), SampleSum: new(2.5), CreatedTimestamp: created}
	histogram := &dto.Histogram{SampleCount: new(uint64(9)), SampleSum: new(2.5), CreatedTimestamp: created, Exemplars: []*dto.Exemplar{exemplar},
		Schema: new(int32(-1)), PositiveSpan: []*dto.BucketSpan{{Offset: new(int32(1)), Length: new(uint32(2))}}, PositiveDelta: []int64{5, -1}}
	for i, bound := range bounds {
		summary.Quantile = append(summary.Quantile, &dto.Quantile{Quantile: &bound, Value: new(float64(i))})
		histogram.Bucket = append(histogram.Bucket, &dto.Bucket{UpperBound: &bound, CumulativeCount: new(uint64(i)), Exemplar: exemplar})
	}

	return []*dto.MetricFamily{
		{Name: new("s"), Type: dto.MetricType_SUMMARY.Enum(), Metric: []*dto.Metric{{Label: pairs, Summary: summary}}},
		{Name: new("h"), Type: dto.MetricType_HISTOGRAM.Enum(), Metric: []*dto.Metric{{Label: pairs, Histogram: histogram}}},
	}
}

func TestKnownNativeHistogramsWithExemplarsAreNotParsed(t *testing.T) {
	f, body := newFixture(NewTable()), encodeFamilies(t, boundFamilies([]float64{1, 2})...)
	f.store(t, protobufType, body)

	s := f.page.pool.scans.New().(*scan)
	s.scanState = scanState{page: f.page, hasher: f.page.pool.hasher}
	s.body.limit = unlimitedBody
	for len(body) > 0 {
		message, size := protowire.ConsumeBytes(body)
		body = body[size:]
		family, ok := decodeSimpleFamily(message, &f.page.parserOptions)
		require.True(t, ok)
		_, metric, _ := nextField(family.metrics)
		require.True(t, s.findMetric(&family, metric), "%s", family.name)
	}
}

// FuzzProtobuf checks that the decoder for known series gives the same result as Prometheus' parser.
func FuzzProtobuf(f *testing.F) {
	timestamped, withExemplar := counter(3, "a", "1"), counter(4, "a", "1")
	timestamped.TimestampMs = new(int64(-5))
	withExemplar.Counter.Exemplar = &dto.Exemplar{Value: new(1.0)}
	gauge := &dto.MetricFamily{Name: new("g"), Type: dto.MetricType_GAUGE.Enum(), Metric: []*dto.Metric{{Gauge: &dto.Gauge{Value: new(2.0)}}}}
	summary := &dto.MetricFamily{Name: new("s"), Type: dto.MetricType_SUMMARY.Enum(), Metric: []*dto.Metric{{Summary: &dto.Summary{}}}}
	first := encodeFamilies(f, counterFamily("c", counter(1, "a", "1"), counter(1, "a", "2", "b", ""), counter(1, "A", "1")), summary, gauge)
	for _, metrics := range [][]*dto.Metric{
		{counter(2, "a", "1"), counter(3, "a", "new"), counter(4, "a", "2", "b", ""), counter(5, "a", "1")},
		{counter(2, "b", "", "a", "2"), counter(3, "A", "1")},
		{counter(2, "a", "2\xffb\xff")},
		{timestamped, withExemplar},
		{{Label: timestamped.Label, Gauge: &dto.Gauge{Value: new(7.0)}}},
		nil,
	} {
		second := encodeFamilies(f, gauge, counterFamily("c", metrics...), summary)
		f.Add(first, second, uint8(3))
		f.Add(first, second[:len(second)-1], uint8(255))
	}
	for _, pair := range [][2][]float64{{{1, 2}, {1, 2}}, {{1, 2}, {1, 3}}, {{1}, {1, math.Inf(1), 1}}, {{0}, {math.Copysign(0, -1)}}, {{1}, {1, 1}}, {nil, nil}} {
		f.Add(encodeFamilies(f, boundFamilies(pair[0])...), encodeFamilies(f, boundFamilies(pair[1])...), uint8(255))
	}
	f.Fuzz(func(t *testing.T, first, second []byte, window uint8) {
		target, ref := newFixture(nil), &reference{}
		target.setWindow(1 + int(window))
		for i, body := range [][]byte{first, second, second} {
			if _, err := ingest.CheckScraped(t.Context(), body, 0, 1<<20, true, false); err != nil || lacksReference(body) {
				return
			}
			if !target.matches(t, ref, body, protobufType, i) {
				return
			}
		}
	})
}
