package shard

import (
	"context"
	"math"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestHashOfExemplars: a replica of an earlier version, which has the last exemplar of each time
// alone, does not differ from those that have all.
//
//tier:basic,arm64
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

// A series can be active for years, and must not be decoded as a whole.
//
//tier:long
func TestHashMemoryIsIndependentOfSeriesAge(t *testing.T) {
	peakBytes := func(windows int64) int64 {
		jobs := budget.NewJobs(budget.JobOptions{})
		s, err := Open(Options{Dir: "s", FS: vfs.NewMem(), Jobs: jobs, pieceBytes: 24 << 10})
		require.NoError(t, err)
		defer s.Close()
		for window := range windows {
			start := window * s.opts.ColdWindow.Milliseconds()
			writeMixedSamples(t, s, start, 20_000)
			if window < windows-1 {
				flushChurn(t, s)
			}
		}
		sum, err := budget.RunJob(t.Context(), jobs, budget.JobHash, 0, func(ctx context.Context) (uint64, error) {
			_, sum, err := s.Hash(ctx)
			return sum, err
		})
		require.NoError(t, err)
		require.Equal(t, hashOfWholeSelection(t, s, math.MinInt64, math.MaxInt64), sum)
		return jobs.Totals(budget.JobHash).PeakBytes
	}
	require.LessOrEqual(t, peakBytes(30), peakBytes(3)*3/2)
}

// writeMixedSamples adds floats, a histogram and an exemplar to one series.
func writeMixedSamples(t *testing.T, s *Shard, start int64, floats int) {
	key := model.AppendKey(nil, labels.FromStrings("__name__", "m"))
	b := &model.Batch{
		Series:    []model.BatchSeries{{Key: key, To: floats, HTo: 1, ETo: 1}},
		Hist:      []model.HistogramSample{{T: start, FH: &histogram.FloatHistogram{}}},
		Exemplars: []model.Exemplar{{T: start, Value: 1}},
	}
	for i := range int64(floats) {
		b.T = append(b.T, start+1+i)
		b.V = append(b.V, float64(i))
	}
	limits := &Limits{MaxT: math.MaxInt64}
	var o Op
	s.Encode(&o, b, []Item{{Hash: model.HashKey(key), Key: key}}, limits)
	applyChurnOp(t, s, o.Bytes(limits))
}
