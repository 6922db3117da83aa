package bucketdata

import (
	"log/slog"
	"path/filepath"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/tsdb/index"
	"github.com/prometheus/prometheus/tsdb/tombstones"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata/buckettest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

// writeTombstone deletes a time range from the series of a block that have a value of the label job.
func writeTombstone(t *testing.T, dir, job string, deleted tombstones.Interval) {
	t.Helper()
	reader, err := index.NewFileReader(filepath.Join(dir, indexFile), index.DecodePostingsRaw)
	require.NoError(t, err)
	defer reader.Close()
	postings, err := reader.Postings(t.Context(), "job", job)
	require.NoError(t, err)
	stones := tombstones.NewMemTombstones()
	for postings.Next() {
		stones.AddInterval(postings.At(), deleted)
	}
	require.NoError(t, postings.Err())
	_, err = tombstones.WriteFile(slog.New(slog.DiscardHandler), dir, stones)
	require.NoError(t, err)
}

func TestTombstonesApply(t *testing.T) {
	dir := t.TempDir()
	buckettest.Write(t, dir, manySeries("A", 0, 2, "0"))
	writeTombstone(t, filepath.Join(dir, "A"), "c", tombstones.Interval{Mint: epoch + minute, Maxt: epoch + hour - 1})
	downloaded, err := Open(t.Context(), objstore.NewDir(vfs.OS{}, dir), withRange(Options{}))
	require.NoError(t, err)
	defer downloaded.Close()
	for name, b := range map[string]*Bucket{"directory": openDir(t, dir, Options{}), "store": downloaded} {
		all, err := readParts(t, b.Parts())
		require.NoError(t, err, name)
		require.Equal(t, slices.Concat(scrapes(0, minute), scrapes(hour, 2*hour)), all[`{__name__="m", job="c"}`].samples, name)
		require.Equal(t, scrapes(0, 2*hour), all[`{__name__="m", job="d"}`].samples, name)
	}
}

func TestStartTimestampsSurviveDeduplication(t *testing.T) {
	want := []int64{0, epoch - 5, epoch + 20_000}
	chunk := chunkenc.NewXOR2Chunk()
	appender, err := chunk.Appender()
	require.NoError(t, err)
	for i, st := range want {
		appender.Append(st, epoch+int64(i)*scrapeInterval, 1)
	}
	series := seriesOf(nil)
	series.Chunks = []chunks.Meta{{MinTime: epoch, MaxTime: epoch + 2*scrapeInterval, Chunk: chunk}}
	dir := t.TempDir()
	buckettest.Write(t, dir,
		withSeries(describedBlock("A", 0, 2, 0, nil, "replica", "0"), series), withSeries(describedBlock("B", 0, 2, 0, nil, "replica", "1"), series))
	var got []int64
	for _, p := range openDir(t, dir, Options{}).Parts() {
		require.NoError(t, p.Read(t.Context(), func(b *model.Batch) error {
			for k := range b.T {
				got = append(got, b.StartAt(k))
			}
			return nil
		}, func(int64) {}))
	}
	require.Equal(t, want, got, "start timestamps")
}

func TestDownsampledGaugeHistogramIsItsMean(t *testing.T) {
	const count, at = 4, epoch + hour - 1
	chunkOf := func(h *histogram.FloatHistogram) chunkenc.Chunk {
		chunk := chunkenc.NewFloatHistogramChunk()
		appender, err := chunk.Appender()
		require.NoError(t, err)
		_, _, _, err = appender.AppendFloatHistogram(nil, 0, at, h, true)
		require.NoError(t, err)
		return chunk
	}
	mean, last := tsdbutil.GenerateTestGaugeFloatHistogram(1), tsdbutil.GenerateTestGaugeFloatHistogram(7)
	counts := buckettest.XOR(t, []buckettest.Sample{{T: at, V: count}})
	series := seriesOf(nil)
	series.Chunks = []chunks.Meta{{MinTime: at, MaxTime: at, Chunk: buckettest.Aggregates(counts, chunkOf(mean.Copy().Mul(count)), nil, nil, chunkOf(last))}}
	got := readBlocks(t, Options{}, withSeries(describedBlock("A", 0, 2, hour, nil), series))[`{__name__="m"}`].histograms
	require.Len(t, got, 1)
	require.Equal(t, histogram.GaugeType, got[0].FH.CounterResetHint)
	require.InDelta(t, mean.Count, got[0].FH.Count, 1e-9, "count")
	require.InDelta(t, mean.Sum, got[0].FH.Sum, 1e-9, "sum")
}
