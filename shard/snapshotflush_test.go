package shard

import (
	"math"
	"strconv"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestFlushSavesOnlyTheMatchesOfASelection(t *testing.T) {
	const series = 100
	s, err := Open(Options{Dir: "s", FS: vfs.NewMem()})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	write := func(at int64, count int) {
		batch := &model.Batch{T: []int64{at}, V: []float64{1}}
		var items []Item
		for i := range count {
			key := model.AppendKey(nil, labels.FromStrings("__name__", "m", "i", strconv.Itoa(i)))
			batch.Series = append(batch.Series, model.BatchSeries{Key: key, To: 1})
			items = append(items, Item{Series: i, Hash: model.HashKey(key), Key: key})
		}
		limits := &Limits{MinT: math.MinInt64, MaxT: math.MaxInt64}
		var op Op
		s.Encode(&op, batch, items, limits)
		_, err := s.Apply(uint64(at), append(PayloadHeader(nil), op.Bytes(limits)...))
		require.NoError(t, err)
	}
	flush := func() {
		_, err := s.Flush(t.Context())
		require.NoError(t, err)
	}

	// The selection begins during a flush, so two flushes remove its samples from the head.
	write(1, series)
	frozen := s.Freeze()
	write(2, series)
	matchers := []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "i", "0|1|2")}
	sel := s.Hold().Fix([]*model.SelectRequest{{MaxT: math.MaxInt64, Matchers: matchers}})[0]
	defer func() { require.NoError(t, sel.Close()) }()
	require.NoError(t, s.Persist(t.Context(), frozen, Mark{Applied: 1, Term: 1}))
	require.Empty(t, sel.snapshot.saved)

	// One match changes between those flushes, one after them, and the third is dropped.
	write(3, 1)
	_, err = s.Apply(4, AppendDropOp(PayloadHeader(nil), []uint32{3}))
	require.NoError(t, err)
	flush()
	require.True(t, s.head.mu.byNo.seen(3).dropped)
	write(5, 2)
	flush()
	require.Len(t, sel.snapshot.flushed, 2, "the third flush has nothing that the selection needs")

	_, err = sel.Find(t.Context())
	require.NoError(t, err)
	require.Len(t, sel.snapshot.saved, 3)
	require.Empty(t, sel.snapshot.flushed)

	require.NoError(t, sel.Fill(t.Context()))
	require.Len(t, sel.Series, 3)
	for _, x := range sel.Series {
		var c model.Columns
		require.NoError(t, x.Read(&c))
		require.Equal(t, []int64{1, 2}, c.T, x.Labels().String())
	}
}
