// Package buckettest writes blocks in the layout of Thanos and Mimir, for tests.
package buckettest

import (
	"encoding/binary"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/tsdb/index"
	"github.com/stretchr/testify/require"
)

const (
	samplesPerChunk = 120
	windowsPerChunk = 16
)

// Sample is a float sample. T is in milliseconds, and must not be negative.
type Sample struct {
	T int64
	V float64
}

// Series is a series of a block.
type Series struct {
	Labels  labels.Labels
	Samples []Sample      // They are downsampled if the block has a resolution.
	Chunks  []chunks.Meta // They are stored after those of Samples.
}

// Block describes a block.
type Block struct {
	Dir        string // relative to the bucket; the last element is the block's ID
	MinT, MaxT int64
	Resolution int64
	Labels     map[string]string
	Sources    []string // default: the block's ID
	Extensions any
	Series     []Series
}

// Samples returns a sample at each interval from minT until before maxT. value receives its index.
func Samples(minT, maxT, interval int64, value func(i int) float64) []Sample {
	var samples []Sample
	for t := minT; t < maxT; t += interval {
		samples = append(samples, Sample{T: t, V: value(len(samples))})
	}
	return samples
}

// Meta returns the content of the block's meta.json.
func (b Block) Meta(t testing.TB) []byte {
	t.Helper()
	id := filepath.Base(b.Dir)
	if b.Sources == nil {
		b.Sources = []string{id}
	}
	samples := 0
	for _, s := range b.Series {
		samples += len(s.Samples)
	}
	data, err := json.Marshal(map[string]any{
		"version": 1, "ulid": id, "minTime": b.MinT, "maxTime": b.MaxT,
		"stats":      map[string]any{"numSamples": samples},
		"compaction": map[string]any{"sources": b.Sources},
		"thanos":     map[string]any{"labels": b.Labels, "downsample": map[string]any{"resolution": b.Resolution}, "extensions": b.Extensions},
	})
	require.NoError(t, err)
	return data
}

// Write creates blocks in the directory root.
func Write(t testing.TB, root string, blocks ...Block) {
	t.Helper()
	for _, b := range blocks {
		b.write(t, filepath.Join(root, b.Dir))
	}
}

func (b Block) write(t testing.TB, dir string) {
	t.Helper()
	chunkWriter, err := chunks.NewWriter(filepath.Join(dir, "chunks"), chunks.WithSegmentSize(1<<20))
	require.NoError(t, err)
	indexWriter, err := index.NewWriter(t.Context(), filepath.Join(dir, "index"))
	require.NoError(t, err)
	var symbols []string
	for _, s := range b.Series {
		s.Labels.Range(func(l labels.Label) { symbols = append(symbols, l.Name, l.Value) })
	}
	slices.Sort(symbols)
	for _, symbol := range slices.Compact(symbols) {
		require.NoError(t, indexWriter.AddSymbol(symbol))
	}
	sorted := slices.SortedFunc(slices.Values(b.Series), func(x, y Series) int { return labels.Compare(x.Labels, y.Labels) })
	for i, s := range sorted {
		metas := append(Chunks(t, s.Samples, b.Resolution), s.Chunks...)
		require.NoError(t, chunkWriter.WriteChunks(metas...))
		require.NoError(t, indexWriter.AddSeries(storage.SeriesRef(i), s.Labels, metas...))
	}
	require.NoError(t, chunkWriter.Close())
	require.NoError(t, indexWriter.Close())
	require.NoError(t, os.WriteFile(filepath.Join(dir, "meta.json"), b.Meta(t), 0o600))
}

// Chunks encodes samples as raw chunks, or as downsampled chunks if resolution is not 0.
func Chunks(t testing.TB, samples []Sample, resolution int64) []chunks.Meta {
	t.Helper()
	var metas []chunks.Meta
	if resolution == 0 {
		for part := range slices.Chunk(samples, samplesPerChunk) {
			metas = append(metas, chunks.Meta{MinTime: part[0].T, MaxTime: part[len(part)-1].T, Chunk: XOR(t, part)})
		}
		return metas
	}
	for windows := range slices.Chunk(Windows(samples, resolution), windowsPerChunk) {
		metas = append(metas, downsample(t, windows, resolution))
	}
	return metas
}

// Windows divides samples into the windows of a resolution.
func Windows(samples []Sample, resolution int64) [][]Sample {
	var windows [][]Sample
	for i, s := range samples {
		if i == 0 || s.T/resolution != samples[i-1].T/resolution {
			windows = append(windows, nil)
		}
		windows[len(windows)-1] = append(windows[len(windows)-1], s)
	}
	return windows
}

func downsample(t testing.TB, windows [][]Sample, resolution int64) chunks.Meta {
	t.Helper()
	var counts, sums, minimums, maximums []Sample
	previous := windows[0][0]
	counters := []Sample{previous}
	counter := previous.V
	for i, window := range windows {
		sum, minimum, maximum := 0.0, window[0].V, window[0].V
		for _, s := range window {
			sum += s.V
			minimum = min(minimum, s.V)
			maximum = max(maximum, s.V)
			if s.V < previous.V {
				counter += s.V
			} else {
				counter += s.V - previous.V
			}
			previous = s
		}
		end := (previous.T/resolution+1)*resolution - 1
		if i == len(windows)-1 {
			end = previous.T
		}
		counts = append(counts, Sample{end, float64(len(window))})
		sums = append(sums, Sample{end, sum})
		minimums = append(minimums, Sample{end, minimum})
		maximums = append(maximums, Sample{end, maximum})
		counters = append(counters, Sample{end, counter})
	}
	counters = append(counters, previous)
	chunk := Aggregates(XOR(t, counts), XOR(t, sums), XOR(t, minimums), XOR(t, maximums), XOR(t, counters))
	return chunks.Meta{MinTime: counts[0].T, MaxTime: previous.T, Chunk: chunk}
}

// XOR returns a raw chunk.
func XOR(t testing.TB, samples []Sample) chunkenc.Chunk {
	t.Helper()
	chunk := chunkenc.NewXORChunk()
	appender, err := chunk.Appender()
	require.NoError(t, err)
	for _, s := range samples {
		appender.Append(0, s.T, s.V)
	}
	return chunk
}

// Aggregates returns a downsampled chunk that supports only Bytes and Encoding. An aggregate may be nil.
func Aggregates(count, sum, minimum, maximum, counter chunkenc.Chunk) chunkenc.Chunk {
	var data []byte
	for _, chunk := range []chunkenc.Chunk{count, sum, minimum, maximum, counter} {
		if chunk == nil {
			data = append(data, 0)
			continue
		}
		data = binary.AppendUvarint(data, uint64(len(chunk.Bytes())))
		data = append(data, byte(chunk.Encoding()))
		data = append(data, chunk.Bytes()...)
	}
	return aggregateChunk{data: data}
}

type aggregateChunk struct {
	chunkenc.Chunk
	data []byte
}

func (c aggregateChunk) Bytes() []byte { return c.data }

func (aggregateChunk) Encoding() chunkenc.Encoding { return 0xff }
