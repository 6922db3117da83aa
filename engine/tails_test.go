package engine

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// minutesAgo returns a timestamp relative to the fixture's clock. It is a whole second.
func minutesAgo(n int) int64 { return start.Add(-time.Duration(n) * time.Minute).UnixMilli() }

func (f *fixture) writeOne(name string, t int64) {
	f.t.Helper()
	require.NoError(f.t, f.append(floats(labels.FromStrings("__name__", name), []int64{t}, []float64{1})).Err())
}

func (f *fixture) openTail(i, maxBytes int) (*shard.Tail, uint64) {
	tail := f.Tails().Open(i, maxBytes)
	f.t.Cleanup(tail.Close)
	index, _, err := tail.Restart(0)
	require.NoError(f.t, err)
	return tail, index
}

// describeTo returns a function that appends the name, kind and age in minutes of each sample of a batch to out.
func describeTo(out *[]string) func(*model.Batch) error {
	return func(b *model.Batch) error {
		for _, s := range b.Series {
			add := func(kind string, t int64) {
				*out = append(*out, fmt.Sprintf("%s %s %d", model.KeyValue(s.Key, "__name__"), kind, (start.UnixMilli()-t)/60_000))
			}
			for _, t := range b.T[s.From:s.To] {
				add("float", t)
			}
			for _, h := range b.Hist[s.HFrom:s.HTo] {
				add("histogram", h.T)
			}
			for _, e := range b.Exemplars[s.EFrom:s.ETo] {
				add("exemplar", e.T)
			}
		}
		return nil
	}
}

func TestTailReturnsOnlyNewSamples(t *testing.T) {
	f := newFixture(t, Options{Shards: 1})
	f.writeOne("before", minutesAgo(1))
	tail, _ := f.openTail(0, 1<<10)
	sorted, _ := f.openTail(0, 1<<10)
	f.writeOne("a", minutesAgo(1))
	f.writeOne("a", minutesAgo(1))
	f.flush()
	f.writeOne("a", minutesAgo(5000))
	var got []string
	_, err := tail.Next(describeTo(&got))
	require.NoError(t, err)
	require.Equal(t, []string{"a float 1", "a float 5000"}, got, "in log order")
	got = nil
	_, err = sorted.NextSorted(describeTo(&got))
	require.NoError(t, err)
	require.Equal(t, []string{"a float 5000", "a float 1"}, got, "in time order")
}

func TestTailReadKeepsTimeOrderAndEmptiesItsRange(t *testing.T) {
	f := newFixture(t, Options{Shards: 1})
	tail, index := f.openTail(0, 1<<10)
	b := floats(labels.FromStrings("__name__", "a"), []int64{minutesAgo(4), minutesAgo(2), minutesAgo(1)}, []float64{1, 2, 3})
	b.Hist = []model.HistogramSample{{T: minutesAgo(3), H: tsdbutil.GenerateTestHistogram(1)}}
	b.Exemplars = []model.Exemplar{{T: minutesAgo(2), Labels: model.AppendKeyLabel(nil, "trace", "x")}}
	b.Series[0].HTo = 1
	b.Series[0].ETo = 1
	f.append(b)

	var got []string
	require.NoError(t, tail.Read(t.Context(), index, model.TimeRange{MinT: math.MinInt64, MaxT: minutesAgo(2)}, describeTo(&got)))
	_, err := tail.Next(describeTo(&got))
	require.NoError(t, err)
	require.Equal(t, []string{"a float 4", "a histogram 3", "a float 2", "a exemplar 2", "a float 1"}, got)
}

func TestTailFindsSamplesAfterOverflowAndRestart(t *testing.T) {
	f := newFixture(t, Options{Shards: 1})
	f.writeOne("before", minutesAgo(5000))
	f.flush()
	tail, index := f.openTail(0, 1)
	f.writeOne("late", minutesAgo(5000))
	_, err := tail.Next(describeTo(new([]string)))
	require.ErrorIs(t, err, shard.ErrTailOverflow)

	check := func(when string) {
		_, times, err := tail.Restart(index)
		require.NoError(t, err)
		require.Len(t, times, 1, when)
		var got []string
		require.NoError(t, tail.Read(t.Context(), index, times[0], describeTo(&got)))
		require.Equal(t, []string{"late float 5000"}, got, when)
	}
	check("in the head")
	f.flush()
	check("after a flush")
	f.close()
	f.open()
	tail, _ = f.openTail(0, 1)
	check("after a restart")
}

func TestSplitKeepsWriteHistory(t *testing.T) {
	f := newFixture(t, Options{Shards: 1})
	f.writeOne("before", minutesAgo(2))
	parent, index := f.openTail(0, 1<<10)
	f.writeOne("a", minutesAgo(1))
	require.NoError(t, splitTo(f.DB, 2))
	_, _, err := parent.Written(index)
	require.ErrorIs(t, err, shard.ErrTailReplaced)
	for i := range 2 {
		tail, _ := f.openTail(i, 1<<10)
		_, times, err := tail.Written(index)
		require.NoError(t, err)
		require.Equal(t, []model.TimeRange{{MinT: minutesAgo(1) - 999, MaxT: minutesAgo(1)}}, times, "shard %d", i)
	}
}
