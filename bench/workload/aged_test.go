package workload

import (
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestAgedStoreHasItsSeries(t *testing.T) {
	for _, padding := range []int64{0, 1 << 30} {
		dir := t.TempDir()
		a := NewAged(AgedOptions{End: time.Unix(1_700_000_000, 0), Span: 120 * 24 * time.Hour, Shards: 2,
			ActiveSeries: 64, EndedSeries: 3200, DedupSeries: 640, ColdSeries: 640, LabelBytes: 200, PaddingBytes: padding})
		require.NoError(t, a.Write(t.Context(), dir))
		require.ErrorContains(t, a.Write(t.Context(), dir), "not empty")
		if padding == 0 {
			require.NoError(t, engine.Check(dir, nil, func(path string, err error) { t.Error(path, err) }))
		}

		m, err := shard.ReadManifest(vfs.OS{}, agedShardDir(dir, 0))
		require.NoError(t, err)
		tierBytes := map[shard.Tier]int64{}
		for _, b := range m.Blocks {
			tierBytes[b.Tier] += b.Bytes
		}
		require.Len(t, tierBytes, 3)
		require.InDelta(t, padding/2, tierBytes[shard.Cold], 1<<20)
		require.Len(t, m.Deletes, 1)

		require.NoError(t, a.withEngine(dir, func(db *engine.DB) error {
			require.EqualValues(t, 64, db.MemoryUsage().Count)
			for namespace := range AgedNamespaces {
				checkAgedNamespace(t, a, db, namespace)
			}
			return nil
		}))
	}
}

func checkAgedNamespace(t *testing.T, a *Aged, db *engine.DB, namespace int) {
	selection, err := db.Select(t.Context(), &model.SelectRequest{MaxT: math.MaxInt64, Matchers: []*labels.Matcher{
		labels.MustNewMatcher(labels.MatchEqual, "namespace", AgedNamespace(namespace)),
		labels.MustNewMatcher(labels.MatchEqual, AgedReplicaLabel, "prometheus-k8s-0"),
	}})
	require.NoError(t, err)
	defer selection.Close()
	stored := map[string]model.Columns{}
	for _, s := range selection.Series {
		var samples model.Columns
		require.NoError(t, s.Read(&samples))
		if len(samples.T) > 0 {
			stored[string(model.AppendKeyWithout(nil, model.AppendKey(nil, s.Labels()), AgedReplicaLabel))] = samples
		}
	}
	for want := range a.Series(namespace) {
		got := stored[string(want.Key)]
		require.Equal(t, want.Times, got.T)
		for i, ms := range got.T {
			require.Equal(t, want.Value(ms), got.V[i])
		}
		delete(stored, string(want.Key))
	}
	require.Empty(t, stored)
}
