package remotewrite

import (
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

func TestEncoderIsReusable(t *testing.T) {
	key := model.AppendKey(nil, labels.FromStrings("__name__", "a_long_metric_name"))
	var e Encoder
	for range 2 {
		e.Reset(V2)
		for i := range int64(100) {
			e.BeginSeries(key)
			e.AddSample(1000+i, i, 1)
		}
		var request writev2.Request
		require.NoError(t, request.Unmarshal(e.Finish()))
		require.Equal(t, []string{"", "__name__", "a_long_metric_name"}, request.Symbols)
		require.Len(t, request.Timeseries, 100)
		for i, s := range request.Timeseries {
			require.Equal(t, []writev2.Sample{{Value: 1, Timestamp: int64(1000 + i), StartTimestamp: int64(i)}}, s.Samples)
		}
	}
}

// TestTemporalityIsValidForOtherReceivers decodes both versions as Prometheus does.
func TestTemporalityIsValidForOtherReceivers(t *testing.T) {
	delta := temporality.Record(temporality.Delta, 2000, 1000)
	field := appendTimestamp(nil, temporality.RemoteWriteField, delta)
	encode := func(p Protocol) []byte {
		var e Encoder
		e.Reset(p)
		e.BeginSeries(model.AppendKey(nil, labels.FromStrings("__name__", "m")))
		e.AddSample(2000, delta, 7)
		e.AddSample(3000, temporality.Record(temporality.Cumulative, 3000, 2000), 8)
		require.NoError(t, e.AddHistogram(model.HistogramSample{T: 2000, ST: delta, H: tsdbutil.GenerateTestGaugeHistogram(1)}))
		return e.Finish()
	}
	var v1 prompb.WriteRequest
	require.NoError(t, v1.Unmarshal(encode(V1)))
	require.Equal(t, []prompb.Sample{{Value: 7, Timestamp: 2000, XXX_unrecognized: field}, {Value: 8, Timestamp: 3000}}, v1.Timeseries[0].Samples)
	require.Equal(t, field, v1.Timeseries[0].Histograms[0].XXX_unrecognized)

	var v2 writev2.Request
	require.NoError(t, v2.Unmarshal(encode(V2)))
	s := v2.Timeseries[0]
	require.Equal(t, writev2.Sample{Value: 7, Timestamp: 2000, StartTimestamp: 1000, XXX_unrecognized: field}, s.Samples[0])
	require.Equal(t, int64(2000), s.Samples[1].StartTimestamp)
	require.NotEmpty(t, s.Samples[1].XXX_unrecognized)
	require.Equal(t, int64(1000), s.Histograms[0].StartTimestamp)
	require.Equal(t, field, s.Histograms[0].XXX_unrecognized)
}

func BenchmarkEncoder(b *testing.B) {
	key := model.AppendKey(nil, labels.FromStrings("__name__", "http_requests_total", "instance", "10.0.0.1:8080", "job", "api"))
	for _, p := range []Protocol{V1, V2} {
		b.Run(p.String(), func(b *testing.B) {
			var e Encoder
			for b.Loop() {
				e.Reset(p)
				for i := range int64(2000) {
					e.BeginSeries(key)
					e.AddSample(i, 0, 1)
				}
				e.Finish()
			}
		})
	}
}
