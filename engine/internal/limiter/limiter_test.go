package limiter

import (
	"context"
	"strconv"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

type oneShard struct{ *shard.Shard }

func (s oneShard) All() []*shard.Shard { return []*shard.Shard{s.Shard} }
func (oneShard) Layout() model.Layout  { return model.Layout{Base: 1, Shards: 1} }

func newLimiter(t *testing.T) *Limiter {
	symbols := &shard.Symbols{}
	s, err := shard.Open(shard.Options{Dir: "s", FS: vfs.NewMem(), Symbols: symbols})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return &Limiter{Shards: oneShard{s}, Holds: func(int) bool { return true }, Symbols: symbols}
}

func seriesKey(pod int) []byte {
	return model.AppendKey(nil, labels.FromStrings("__name__", "m", "pod", strconv.Itoa(pod)))
}

// write returns the operation that creates a series of the metric m for each pod.
func write(pods ...int) []shard.Op {
	b, ops := &model.Batch{T: []int64{1}, V: []float64{1}}, make([]shard.Op, 1)
	var items []shard.Item
	for i, pod := range pods {
		key := seriesKey(pod)
		b.Series, items = append(b.Series, model.BatchSeries{Key: key, To: 1}), append(items, shard.Item{Series: i, Hash: model.HashKey(key), Key: key})
	}
	ops[0].Reset()
	ops[0].Add(b, items, &shard.Limits{MaxT: 1})
	return ops
}

func TestAdmitReservesSeries(t *testing.T) {
	l := newLimiter(t)
	l.Set(SeriesLimits{PerMetric: 2})
	rejected, done, err := l.Admit(t.Context(), write(1, 2, 1, 3))
	require.NoError(t, err)
	require.Len(t, rejected, 1)
	require.ErrorIs(t, rejected[3], model.ErrSeriesLimit)

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	_, _, err = l.Admit(canceled, write(4))
	require.ErrorIs(t, err, model.ErrOverloaded, "it waits for the result of the first write")

	done() // without creating the series
	rejected, _, err = l.Admit(canceled, write(4))
	require.NoError(t, err)
	require.Empty(t, rejected)
}

func TestRejectOverMemory(t *testing.T) {
	l := newLimiter(t)
	l.SeriesBytes.Store(l.Usage().Bytes + 600)
	require.Empty(t, l.RejectOverMemory(write(1, 2), nil))
	rejected := l.RejectOverMemory(write(1, 2, 1, 3), nil)
	require.Len(t, rejected, 1)
	require.ErrorIs(t, rejected[3], ErrMemory)
}

func TestLimitBytes(t *testing.T) {
	l := newLimiter(t)
	l.SeriesBytes.Store(l.Usage().Bytes + 600)
	l.LimitBytes(l.Usage().Bytes, 100)
	require.Len(t, l.RejectOverMemory(write(1, 2), nil), 2)
	require.Zero(t, l.FreeRatio())
	l.LimitBytes(1<<30, 100)
	require.Len(t, l.RejectOverMemory(write(1, 2, 3), nil), 1, "SeriesBytes is the upper bound")
}

func TestUsageIsRecordedInSteps(t *testing.T) {
	log, err := wal.Open("wal", &wal.Options{FS: vfs.NewMem(), SegmentSize: 64 << 10})
	require.NoError(t, err)
	defer log.Close()
	l := newLimiter(t)
	l.MaxSeries.Store(10 * usageSteps)
	for _, c := range []struct{ series, recorded int64 }{{10, 0}, {11, 11}, {21, 11}, {0, 0}} {
		require.NoError(t, l.RecordUsage(log, Usage{Fullest: c.series}))
		require.Equal(t, Usage{Fullest: c.recorded}, RecordedUsage(log))
	}
}
