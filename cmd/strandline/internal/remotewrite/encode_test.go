package remotewrite

import (
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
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
