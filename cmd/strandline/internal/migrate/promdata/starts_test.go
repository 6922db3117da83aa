package promdata

import (
	"math"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestStartTimestampsOfBlocksAndWAL(t *testing.T) {
	data, snapshot := t.TempDir(), t.TempDir()
	o := tsdb.DefaultOptions()
	o.EnableSTStorage = true
	o.EnableHistogramSTEncoding = true
	o.FloatChunkEncoding = chunkenc.EncXOR2
	db, err := tsdb.Open(data, nil, nil, o, nil)
	require.NoError(t, err)
	want := []int64{0, began - 5, began + 1500}
	for i, st := range want {
		app, at := db.AppenderV2(t.Context()), began+int64(i)*1000
		_, err = app.Append(0, labels.FromStrings("__name__", "f"), st, at, 1, nil, nil, storage.AppendV2Options{})
		require.NoError(t, err)
		_, err = app.Append(0, labels.FromStrings("__name__", "h"), st, at, 0, tsdbutil.GenerateTestHistogram(int64(i)), nil, storage.AppendV2Options{})
		require.NoError(t, err)
		require.NoError(t, app.Commit())
	}
	require.NoError(t, db.Snapshot(snapshot, true))
	require.NoError(t, db.Close())

	for name, dir := range map[string]string{"WAL": data, "block": snapshot} {
		f, err := Open(dir, &Options{MinT: math.MinInt64 / 4, MaxT: math.MaxInt64 / 4})
		require.NoError(t, err)
		var floats, histograms []int64
		for _, p := range f.Parts() {
			require.NoError(t, p.Read(t.Context(), func(b *model.Batch) error {
				for k := range b.T {
					floats = append(floats, b.StartAt(k))
				}
				for _, h := range b.Hist {
					histograms = append(histograms, h.ST)
				}
				return nil
			}, func(int64) {}))
		}
		require.NoError(t, f.Close())
		require.Equal(t, want, floats, "start timestamps of floats in the %s", name)
		require.Equal(t, want, histograms, "start timestamps of histograms in the %s", name)
	}
}
