package xorchunk

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/stretchr/testify/require"
)

func prometheusChunk(t testing.TB, timestamps []int64, values []float64) []byte {
	chunk := chunkenc.NewXORChunk()
	appender, err := chunk.Appender()
	require.NoError(t, err)
	for i, ts := range timestamps {
		appender.Append(0, ts, values[i])
	}
	return chunk.Bytes()
}

// sampleBytes is the size of a sample in the input of the fuzz target: the change of the interval, and the XOR with the
// previous value.
const sampleBytes = 16

func appendSample(input []byte, change int64, xor uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(input, uint64(change)), xor)
}

func FuzzEqualsPrometheus(f *testing.F) {
	changes := []int64{0, 1, -1, math.MinInt64, math.MaxInt64}
	for _, limit := range []int64{1 << 13, 1 << 16, 1 << 19} {
		changes = append(changes, -limit, 1-limit, limit, limit+1)
	}

	r := rand.New(rand.NewPCG(1, 2))
	for samples := 1; samples <= MaxSamples; samples++ {
		var input []byte
		for range samples {
			xor := r.Uint64() >> r.IntN(64) << r.IntN(64)
			if r.IntN(8) == 0 {
				xor = []uint64{0, 0, 1, 1<<63 | 1}[r.IntN(4)]
			}
			input = appendSample(input, changes[r.IntN(len(changes))], xor)
		}
		f.Add(input)
	}

	f.Fuzz(func(t *testing.T, input []byte) {
		var timestamps []int64
		var values []float64
		var ts, interval int64
		var bits uint64
		for ; len(input) >= sampleBytes && len(values) < MaxSamples; input = input[sampleBytes:] {
			interval += int64(binary.BigEndian.Uint64(input))
			ts += interval
			bits ^= binary.BigEndian.Uint64(input[8:])
			timestamps = append(timestamps, ts)
			values = append(values, math.Float64frombits(bits))
		}
		if len(values) == 0 {
			return
		}

		want := append([]byte("prefix"), prometheusChunk(t, timestamps, values)...)
		require.Equal(t, want, Append([]byte("prefix"), timestamps, values))
	})
}

func BenchmarkAppend(b *testing.B) {
	r := rand.New(rand.NewPCG(1, 2))
	timestamps, values := make([]int64, MaxSamples), make([]float64, MaxSamples)
	for i := 1; i < MaxSamples; i++ {
		timestamps[i] = int64(i) * 15_000
		values[i] = values[i-1] + float64(r.IntN(1000))
	}

	b.Run("words", func(b *testing.B) {
		var chunk []byte
		for b.Loop() {
			chunk = Append(chunk[:0], timestamps, values)
		}
	})
	b.Run("prometheus", func(b *testing.B) {
		for b.Loop() {
			prometheusChunk(b, timestamps, values)
		}
	})
}
