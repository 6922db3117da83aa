package buckettest

import (
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/stretchr/testify/require"
)

const fiveMinutes = 300_000

// HistogramChunks returns the downsampled chunks of a native histogram whose counts are the values of samples. Each chunk
// covers 48 hours, or 12 hours at 5m. As in Thanos, the 1h counter is computed from the counters of the 5m chunks.
func HistogramChunks(t testing.TB, samples []Sample, resolution int64) (metas []chunks.Meta) {
	t.Helper()
	var counters []Sample
	for windows := range slices.Chunk(Windows(samples, fiveMinutes), 144) {
		counters = append(counters, withoutResets(slices.Concat(windows...))...)
	}
	size := 48
	if resolution == fiveMinutes {
		size = 144
	}
	for windows := range slices.Chunk(Windows(samples, resolution), size) {
		n := len(slices.Concat(windows...))
		metas = append(metas, downsampleHistograms(t, windows, Windows(withoutResets(counters[:n]), resolution), resolution))
		counters = counters[n:]
	}
	return metas
}

func withoutResets(samples []Sample) []Sample {
	out := slices.Clone(samples)
	offset := 0.0
	for i := 1; i < len(samples); i++ {
		if samples[i].V < samples[i-1].V {
			offset += samples[i-1].V
		}
		out[i].V += offset
	}
	return out
}

func downsampleHistograms(t testing.TB, windows, counterWindows [][]Sample, resolution int64) chunks.Meta {
	t.Helper()
	var counts, sums, counters []Sample
	for i, window := range windows {
		last := counterWindows[i][len(window)-1]
		if i < len(windows)-1 {
			last.T = (last.T/resolution+1)*resolution - 1
		}
		sum := 0.0
		for _, s := range window {
			sum += s.V
		}
		counts = append(counts, Sample{last.T, float64(len(window))})
		sums = append(sums, Sample{last.T, sum})
		counters = append(counters, last)
	}
	chunk := Aggregates(XOR(t, counts), histogramChunk(t, sums, histogram.GaugeType), nil, nil, histogramChunk(t, counters, histogram.UnknownCounterReset))
	return chunks.Meta{MinTime: counts[0].T, MaxTime: counts[len(counts)-1].T, Chunk: chunk}
}

func histogramChunk(t testing.TB, counts []Sample, hint histogram.CounterResetHint) chunkenc.Chunk {
	t.Helper()
	chunk := chunkenc.NewFloatHistogramChunk()
	appender, err := chunk.Appender()
	require.NoError(t, err)
	for _, s := range counts {
		h := &histogram.FloatHistogram{
			CounterResetHint: hint, Count: s.V, Sum: s.V,
			PositiveSpans: []histogram.Span{{Length: 2}}, PositiveBuckets: []float64{s.V * 0.75, s.V * 0.25},
		}
		_, _, appender, err = appender.AppendFloatHistogram(nil, 0, s.T, h, true)
		require.NoError(t, err)
	}
	return chunk
}
