package engine

import (
	"context"
	"math"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// withTemporality returns a float of the metric f_count and a histogram of the metric h. Times are relative to start.
func withTemporality(kind temporality.Kind, from, to int64) *model.Batch {
	t := start.UnixMilli() + to
	st := temporality.Record(kind, t, start.UnixMilli()+from)
	key := func(name string) []byte { return model.AppendKey(nil, labels.FromStrings("__name__", name)) }
	return &model.Batch{
		Series: []model.BatchSeries{{Key: key("f_count"), To: 1}, {Key: key("h"), HTo: 1}},
		T:      []int64{t}, V: []float64{1}, ST: []int64{st},
		Hist: []model.HistogramSample{{T: t, ST: st, H: tsdbutil.GenerateTestGaugeHistogram(1)}},
	}
}

// storedStart is a start timestamp relative to start.
type storedStart struct {
	kind temporality.Kind
	from int64
}

// requireStarts checks the start timestamps of both series of withTemporality.
func (f *fixture) requireStarts(want ...storedStart) {
	f.t.Helper()
	sel, err := model.Select(context.Background(), f.DB, &model.SelectRequest{MinT: 0, MaxT: math.MaxInt64 / 2})
	require.NoError(f.t, err)
	defer sel.Close()
	require.Len(f.t, sel.Series, 2)
	for _, s := range sel.Series {
		var c model.Columns
		require.NoError(f.t, s.Read(&c))
		for _, h := range c.Hist {
			c.ST = append(c.ST, h.ST)
		}
		var got []storedStart
		for _, st := range c.ST {
			got = append(got, storedStart{temporality.Of(st), temporality.Start(st) - start.UnixMilli()})
		}
		require.Equal(f.t, want, got, s.Labels())
	}
}

func TestTemporalityIsStored(t *testing.T) {
	f := newFixture(t, Options{})
	b := withTemporality(temporality.Delta, 0, 10)
	f.append(b)
	require.Equal(t, withTemporality(temporality.Delta, 0, 10), b, "the batch after Append")
	require.True(t, f.meta.DeclaresDeltas("f") && f.meta.DeclaresDeltas("h"), "metadata of deltas that arrive without any")

	f.append(withTemporality(temporality.Unrecorded, 10, 20))
	f.append(withTemporality(temporality.Cumulative, 20, 30))
	f.append(withTemporality(temporality.Delta, 30, 40))
	f.append(withTemporality(temporality.Unspecified, 40, 50))
	want := []storedStart{{temporality.Delta, 0}, {temporality.Unrecorded, 10}, {temporality.Cumulative, 20}, {temporality.Delta, 30}, {temporality.Unspecified, 40}}
	f.requireStarts(want...)
	f.flush()
	f.close()
	f.open()
	f.requireStarts(want...)
}

func TestDeltaWithoutStartFollowsPreviousSample(t *testing.T) {
	f := newFixture(t, Options{})
	for _, at := range []int64{-400_000, -340_000, -340_000, -210_000, -210_000, -70_000, -70_000} { // with retries
		f.append(withTemporality(temporality.Delta, at, at))
	}
	f.requireStarts(storedStart{temporality.Delta, -400_001}, storedStart{temporality.Delta, -400_000},
		storedStart{temporality.Delta, -340_000}, storedStart{temporality.Delta, -70_001})
}

func TestReadsReturnTemporality(t *testing.T) {
	want := withTemporality(temporality.Delta, 0, 10).ST[0]
	f := newFixture(t, Options{})
	feed, err := f.DB.Subscribe(t.Context(), &model.FeedRequest{})
	require.NoError(t, err)
	defer feed.Close()
	f.append(withTemporality(temporality.Delta, 0, 10))
	var batch model.FeedBatch
	require.NoError(t, feed.Poll(&batch))
	require.Len(t, batch.Samples, 2)
	for _, s := range batch.Samples {
		require.Equal(t, want, s.ST)
		require.True(t, s.Hist == nil || s.Hist.ST == s.ST, "the start timestamp of the histogram")
	}

	for range 2 { // from the head, and from blocks
		f.requireStarts(storedStart{temporality.Delta, 0})
		require.Equal(t, []int64{want, want}, windowStarts(t, f.DB))
		f.flush()
	}
	f.close()
	f.open()
	f.requireStarts(storedStart{temporality.Delta, 0})
}

// windowStarts returns the start timestamps that ReadWindows returns for all series in the second after start.
func windowStarts(t *testing.T, db *DB) (starts []int64) {
	sel, err := db.Select(t.Context(), &model.SelectRequest{MaxT: math.MaxInt64 / 2})
	require.NoError(t, err)
	defer sel.Close()
	w := &model.Windows{First: start.UnixMilli() + 1000, Width: 1000, Count: 1, Need: model.NeedAll, Starts: model.AllStarts}
	for _, s := range sel.Series {
		c := model.Columns{Histograms: &model.HistogramColumns{}}
		require.NoError(t, s.ReadWindows(&c, w))
		starts = append(starts, c.ST...)
		starts = append(starts, c.Histograms.ST...)
		for _, h := range c.Hist {
			starts = append(starts, h.ST)
		}
	}
	return starts
}
