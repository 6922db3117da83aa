package engine

import (
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

func describedBatch(family, series, help string) *model.Batch {
	return &model.Batch{Metadata: []model.Metadata{{Metric: family, Type: "counter", Help: help}}, T: []int64{1000}, V: []float64{1},
		Series: []model.BatchSeries{{Key: model.AppendKeyLabel(nil, "__name__", series), To: 1}}}
}

func TestMetadataLimit(t *testing.T) {
	db, err := Open(t.TempDir(), &Options{MinFreeBytes: -1, Retention: -1})
	require.NoError(t, err)
	defer db.Close()
	const writers, each = 4, 200
	help := strings.Repeat("h", 60_000)
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			b := describedBatch("", fmt.Sprint("s", w), "")
			for i := range each {
				b.Metadata = append(b.Metadata, model.Metadata{Metric: fmt.Sprintf("m%d_%03d", w, i), Help: help})
			}
			if res, err := db.Append(t.Context(), b); err != nil || res.Err() != nil {
				t.Error(err, res.Err())
			}
		})
	}
	wg.Wait()
	stored := db.meta.Metadata("")
	require.LessOrEqual(t, int64(len(stored))*metastore.MetadataBytes(stored[0]), int64(metastore.MaxMetadataBytes))
	require.EqualValues(t, writers*each-len(stored), db.Stats().MetadataDropped)
	require.EqualValues(t, writers, db.Stats().Series)
	require.Zero(t, db.meta.Reserved.Load())

	_, err = db.Append(t.Context(), describedBatch(stored[0].Metric, "s", "changed"))
	require.NoError(t, err)
	require.Equal(t, "changed", db.meta.Metadata(stored[0].Metric)[0].Help)
}

func TestMetadataExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &Options{FS: vfs.NewMem(), Shards: 1, SegmentBytes: 64 << 10, MinFreeBytes: -1, Retention: -1}
		db, err := Open("/data", o)
		require.NoError(t, err)
		for family, series := range map[string]string{"kept": "kept_total", "deleted": "deleted", "unused": "other"} {
			_, err := db.Append(t.Context(), describedBatch(family, series, ""))
			require.NoError(t, err)
		}
		require.NoError(t, db.Flush(t.Context()))
		require.NoError(t, db.Delete(t.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", "deleted")}}, math.MinInt64, math.MaxInt64))
		for _, want := range [][]string{{"kept", "young"}, {"kept"}} {
			require.NoError(t, db.Close())
			db, err = Open("/data", o)
			require.NoError(t, err)
			time.Sleep(time.Minute)
			_, err = db.Append(t.Context(), describedBatch("young", "other", ""))
			require.NoError(t, err)
			time.Sleep(30 * time.Minute)
			var got []string
			for _, md := range db.meta.Metadata("") {
				got = append(got, md.Metric)
			}
			require.Equal(t, want, got)
		}
		require.NoError(t, db.Close())
	})
}

func TestMetadataExpiryUsesTheBudget(t *testing.T) {
	b := budget.New(budget.Options{Bytes: 4})
	db, err := Open(t.TempDir(), &Options{MinFreeBytes: -1, Retention: -1, Budget: b})
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Append(t.Context(), describedBatch("unused", "other", ""))
	require.NoError(t, err)
	require.NoError(t, db.metadataExpirer()(t.Context()))
	require.Positive(t, b.Status().Failures.TooLarge)
	require.Len(t, db.meta.Metadata(""), 1, "nothing expires after an error")
}
