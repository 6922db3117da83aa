package shard

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
)

// newRulesWorld returns a world with an index cache, and so with window summaries.
func newRulesWorld(t *testing.T, seed uint64) (*pairWorld, *pairReplica) {
	w, r := newDaysWorld(t, seed)
	w.must(r.Close())
	r.opts.IndexCache = block.NewCache(8 << 20)
	w.open(r)
	w.now = 0
	return w, r
}

// compareReads compares ReadWindows with Read for every series, and returns its results in the order of the labels.
func (w *pairWorld) compareReads(r *pairReplica, win model.Windows) (results []model.Columns) {
	w.t.Helper()
	sel, err := r.Select(w.t.Context(), &model.SelectRequest{MinT: win.First - win.Width + 1, MaxT: win.First + int64(win.Count-1)*win.Step})
	w.must(err)
	defer func() { w.must(sel.Close()) }()
	for _, s := range sel.Series {
		var got, want model.Columns
		w.must(s.Read(&want))
		w.must(s.ReadWindows(&got, &win))
		if a, b := evaluate(&got, &win), evaluate(&want, &win); !slices.Equal(a, b) {
			w.t.Fatalf("%s, %+v:\nReadWindows: %v\nRead:        %v", s.Labels(), win, a, b)
		}
		results = append(results, got)
	}
	return results
}

// writeCounter writes a counter that is scraped every 30 seconds. start returns the start timestamp of a sample.
func (w *pairWorld) writeCounter(from, to int64, start func(t int64) int64) {
	b := &model.Batch{}
	for t := from; t < to; t += 30_000 {
		b.T = append(b.T, t)
		b.V = append(b.V, float64(t/30_000*3+t/30_000%2))
		b.ST = append(b.ST, start(t))
	}
	b.Series = []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", "counter")), To: len(b.T)}}
	w.apply(w.encode(b))
	w.now = to
}

func noStart(int64) int64 { return 0 }

// Rules are evaluated repeatedly while samples arrive, also late, and are deleted, expired, flushed and compacted.
//
//tier:long
func TestRepeatedWindowsMatchRead(t *testing.T) {
	needs := []model.Need{model.NeedEnds, model.NeedCounter, model.NeedMin, model.NeedMax, model.NeedLast, model.NeedLastTwo, model.NeedSum, model.NeedAll}
	for seed := range uint64(4) {
		w, r := newRulesWorld(t, seed)
		w.now = dayMillis
		w.writeKinds("a", 0, w.now)
		w.maintain(r)
		for range 60 {
			from := w.now
			w.now += 30_000 * (1 + w.rng.Int64N(1<<w.rng.IntN(9)))
			w.writeKinds("a", from, w.now)
			past := w.now - w.rng.Int64N(dayMillis)
			switch w.rng.IntN(24) {
			case 0:
				w.writeKinds("a", past, past+60_000)
			case 1:
				w.apply(w.delete(one("kind", fmt.Sprint(w.rng.IntN(4))), past, past+hourMillis))
			case 2:
				w.cut = max(w.cut, past-dayMillis/2)
				w.apply(AppendCutOp(nil, w.cut))
			case 3, 4, 5:
				w.maintain(r)
			}
			end := w.now - w.rng.Int64N(4)/3*w.rng.Int64N(hourMillis)
			for _, need := range needs {
				for _, width := range []int64{300_000, hourMillis, 3 * hourMillis, dayMillis} {
					w.compareReads(r, model.Windows{First: end, Width: width, Count: 1, Need: need})
				}
				w.compareReads(r, model.Windows{First: end - 120_000, Step: 60_000, Width: 300_000, Count: 3, Need: need})
			}
		}
	}
}

// The work for a repeated window depends neither on its length nor on the number of blocks.
func TestRepeatedWindowsReadNoBlocks(t *testing.T) {
	w, r := newRulesWorld(t, 1)
	w.writeCounter(0, 6*dayMillis, noStart)
	w.maintain(r)
	w.writeCounter(w.now, w.now+300_000, noStart)
	for _, need := range []model.Need{model.NeedEnds, model.NeedCounter, model.NeedMin, model.NeedMax, model.NeedLastTwo, model.NeedSum} {
		for i := range int64(5) {
			c := w.compareReads(r, model.Windows{First: w.now + i*30_000, Width: 5 * dayMillis, Count: 1, Need: need})[0]
			if i == 0 {
				require.Greater(t, len(c.T), 6, "entries of the first read, which must not build a summary, for need %d", need)
			} else if i > 1 {
				require.LessOrEqual(t, len(c.T), 6, "entries of a repeated read for need %d", need)
				require.Less(t, c.Bytes, int64(200), "decoded bytes of a repeated read for need %d", need)
			}
		}
	}
}

// Deltas are returned in full with their start timestamps, even if a summary or skipped chunks precede them.
func TestRepeatedWindowsKeepDeltas(t *testing.T) {
	for _, flushed := range []bool{false, true} {
		w, r := newRulesWorld(t, 1)
		w.writeCounter(0, 4*hourMillis, noStart)
		if flushed {
			w.maintain(r)
		}
		w.writeCounter(w.now, w.now+600_000, func(t int64) int64 { return t - 30_000 })
		for range 3 {
			c := w.compareReads(r, model.Windows{First: w.now, Width: dayMillis, Count: 1, Need: model.NeedCounter, Starts: model.CounterStarts})[0]
			require.Len(t, c.ST, 500, "start timestamps, flushed: %v", flushed)
			require.Empty(t, c.N, "sample counts, flushed: %v", flushed)
		}
	}
}

// Two deltas are recognized even if one is at the start of the window and the other is in a later block.
func TestRepeatedWindowsKeepSparseDeltas(t *testing.T) {
	w, r := newRulesWorld(t, 1)
	for _, at := range []int64{2 * dayMillis, 3 * dayMillis} {
		w.writeCounter(at, at+1, func(t int64) int64 { return t - dayMillis })
		w.maintain(r)
	}
	win := model.Windows{First: 4*dayMillis - hourMillis, Width: 2 * dayMillis, Count: 1, Need: model.NeedCounter, Starts: model.CounterStarts}
	for i := range 3 {
		c := w.compareReads(r, win)[0]
		require.Equal(t, []int64{dayMillis, 2 * dayMillis}, c.ST, "start timestamps of read %d", i)
	}
}

func TestHeadDecodesOnlyWindowEnds(t *testing.T) {
	w, r := newRulesWorld(t, 1)
	w.writeCounter(0, 10*hourMillis, noStart)
	for _, need := range []model.Need{model.NeedEnds, model.NeedCounter} {
		c := w.compareReads(r, model.Windows{First: w.now, Width: 9 * hourMillis, Count: 1, Need: need})[0]
		require.LessOrEqual(t, len(c.T), 2*tailCap, "decoded samples for need %d", need)
	}
	c := w.compareReads(r, model.Windows{First: w.now, Width: hourMillis, Count: 1, Need: model.NeedLast})[0]
	require.Equal(t, []int64{w.now - 30_000}, c.T, "samples for an instant selector")
}

// A reset or a NaN is found at every position relative to the chunks of the head.
func TestHeadSkipsNoReset(t *testing.T) {
	const samples = 5 * tailCap
	w, r := newRulesWorld(t, 1)
	b := &model.Batch{}
	for at := range samples {
		for kind, odd := range []float64{0, math.Float64frombits(0x7ff0000000000002)} {
			s := model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", "m", "at", fmt.Sprint(at), "kind", fmt.Sprint(kind))), From: len(b.T)}
			for i := range samples {
				b.T = append(b.T, int64(i)*1000)
				b.V = append(b.V, float64(i+1))
				b.ST = append(b.ST, 0)
			}
			b.V[s.From+at] = odd
			s.To = len(b.T)
			b.Series = append(b.Series, s)
		}
	}
	w.apply(w.encode(b))
	for shift := range int64(tailCap + 1) {
		for _, need := range []model.Need{model.NeedEnds, model.NeedCounter} {
			w.compareReads(r, model.Windows{First: (samples - shift) * 1000, Width: (samples - tailCap) * 1000, Count: 1, Need: need})
		}
	}
}
