package shard

import (
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestHashOfExemplars: a replica of an earlier version, which has the last exemplar of each time
// alone, does not differ from those that have all.
func TestHashOfExemplars(t *testing.T) {
	key := model.AppendKey(nil, labels.FromStrings("__name__", "m"))
	hash := func(es ...model.Exemplar) uint64 {
		s, err := Open(Options{Dir: "s", FS: vfs.NewMem()})
		if err != nil {
			t.Fatal(err)
		}
		lim := &Limits{MaxT: 10}
		var o Op
		s.Encode(&o, &model.Batch{Series: []model.BatchSeries{{Key: key, ETo: len(es)}}, Exemplars: es}, []Item{{Hash: model.HashKey(key), Key: key}}, lim)
		if _, err := s.Apply(1, append(PayloadHeader(nil), o.Bytes(lim)...)); err != nil {
			t.Fatal(err)
		}
		_, sum, err := s.Hash(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return sum
	}
	a, b, c := model.Exemplar{T: 1, Value: 1}, model.Exemplar{T: 1, Value: 2}, model.Exemplar{T: 2, Value: 1}
	if hash(a, b, c) != hash(b, c) {
		t.Error("it differs")
	}
	if hash(a, b, c) == hash(b, a, c) {
		t.Error("which is the last makes no difference")
	}
}

// hashOfWholeSelection computes the hash with all series in memory, as earlier releases in the same cluster do.
func hashOfWholeSelection(t *testing.T, s *Shard, minT, maxT int64) uint64 {
	sel, err := s.Select(t.Context(), &model.SelectRequest{MinT: minT, MaxT: maxT})
	require.NoError(t, err)
	defer sel.Close()
	digest := xxhash.New()
	var r seriesReader
	for _, x := range sel.Series {
		require.NoError(t, x.(*selected).gather(&r))
		r.m.intervals = slices.DeleteFunc(r.m.intervals, func(iv rollup.Interval) bool { return iv.T[0] < sel.minT || iv.T[0] > sel.maxT })
		if !r.m.empty() || len(r.ex) > 0 {
			hashSeries(digest, nil, x.Key(), &r.m, r.ex)
		}
	}
	return digest.Sum64()
}
