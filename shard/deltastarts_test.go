package shard

import (
	"bytes"
	"testing"

	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// deltasWithoutStarts returns the write of a shard with a delta at t for the series histogram, float and new.
func deltasWithoutStarts(s *Shard, o *Op, t int64) []byte {
	keys := keysNamed("histogram", "float", "new")
	st := temporality.Record(temporality.Delta, t, 0)
	b := &model.Batch{
		Series: []model.BatchSeries{{Key: keys[0], HTo: 1, ETo: 1}, {Key: keys[1], To: 1}, {Key: keys[2], From: 1, To: 2}},
		T:      []int64{t, t}, V: []float64{1, 2}, ST: []int64{st, st},
		Hist:      []model.HistogramSample{{T: t, ST: st, H: tsdbutil.GenerateTestGaugeHistogram(1)}},
		Exemplars: []model.Exemplar{{T: t - 5, Labels: keys[0]}},
	}
	var items []Item
	for i, key := range keys {
		items = append(items, Item{Series: i, Hash: model.HashKey(key), Key: key})
	}
	limits := &Limits{MaxT: t}
	s.Encode(o, b, items, limits)
	return o.Bytes(limits)
}

func TestCompleteStartsEqualsEncodeOnLeader(t *testing.T) {
	leader, lagging := headWithSeries(t), headWithSeries(t)
	apply := func(s *Shard, index uint64, at int64) {
		_, err := s.Apply(index, append(PayloadHeader(nil), deltasWithoutStarts(s, &Op{}, at)...))
		require.NoError(t, err)
	}
	apply(lagging, 2, 1_000_000)
	apply(leader, 2, 1_000_000)
	apply(leader, 3, 1_060_000)
	for _, at := range []int64{1_060_000, 1_120_000} { // a retry, and the next delta
		want := deltasWithoutStarts(leader, &Op{}, at)
		for _, sender := range []*Shard{lagging, headWithSeries(t)} {
			op := deltasWithoutStarts(sender, &Op{DeferStarts: true}, at)
			original := bytes.Clone(op)
			require.NotEqual(t, want, leader.Translate(op))
			require.Equal(t, want, leader.Translate(leader.CompleteStarts(op)))
			require.Equal(t, original, op)
		}
	}
}

func FuzzCompleteStarts(f *testing.F) {
	s := headWithSeries(f, "float")
	f.Add(deltasWithoutStarts(s, &Op{DeferStarts: true}, 1000))
	f.Fuzz(func(t *testing.T, op []byte) {
		completed := s.CompleteStarts(op)
		require.Equal(t, completed, s.CompleteStarts(completed))
	})
}
