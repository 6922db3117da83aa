package shard

import (
	"context"
	"fmt"
	"maps"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/pair"
)

// keep sets the cut, which may have gone too far, and drops what is after maxT.
func (w *pairWorld) keep(maxT int64) {
	w.t.Helper()
	if w.rng.IntN(2) == 0 {
		far := floorTo(w.now+w.rng.Int64N(16*pair.Bucket)-10*pair.Bucket, pair.Bucket)
		w.drop(max(w.cut, far), math.MaxInt64)
		w.apply(AppendCutOp(nil, far))
		for range w.rng.IntN(3) {
			w.step()
			for _, r := range w.replicas {
				w.work(r)
				w.check(r)
			}
		}
	}
	late := w.encode(w.batch(w.now-3*pair.Bucket, w.now))
	w.drop(floorTo(w.now-60*pair.Bucket, pair.Bucket), maxT)
	w.apply(late, AppendKeepOp(nil, w.cut, maxT))
}

// drop sets the model's cut and removes what lies before it or after maxT.
func (w *pairWorld) drop(cut, maxT int64) {
	w.cut = cut
	for _, in := range w.model {
		maps.DeleteFunc(in, func(at int64, _ pairSample) bool { return at < cut || at > maxT })
	}
}

// TestKeeps: the cut is lowered and samples of the latest time are dropped, while replicas flush,
// merge, crash, replay and repair as they like. What was gone stays gone on each, what comes
// later is there on each, and all have one hash.
//
//tier:long
func TestKeeps(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newPairWorld(t, 100+seed, 2)
			for range 40 {
				switch w.rng.IntN(8) {
				case 0:
					w.keep(math.MaxInt64)
				case 1:
					w.keep(floorTo(w.now-w.rng.Int64N(4*pair.Bucket), pair.Bucket) - 1)
				default:
					w.step()
				}
				for _, r := range w.replicas {
					w.work(r)
					w.check(r)
				}
			}
			w.sameHash()
			for _, r := range w.replicas { // once all is flushed and merged nothing is left to remember
				if r.cut != nil {
					r.Unfreeze(r.cut)
					r.cut = nil
				}
				w.must2(r.Flush(context.Background()))
				w.checkWhole(r)
			}
			w.sameHash()
		})
	}
}

// TestKeepIsForgotten: a Keep leaves the manifest once no block holds what it has dropped, and
// blocks of which nothing is left go.
func TestKeepIsForgotten(t *testing.T) {
	w := newPairWorld(t, 1, 1)
	r := w.replicas[0]
	far := w.now + 1000*pair.Bucket
	w.apply(w.encode(scrapes(w.now, 10)))
	w.apply(w.encode(scrapes(far, 10)))
	w.must2(r.Flush(t.Context()))
	w.drop(w.cut, far-1)
	w.apply(AppendKeepOp(nil, w.cut, far-1))
	w.must2(r.Flush(t.Context()))
	if n := len(r.Manifest().Keeps); n != 1 {
		t.Fatalf("%d keeps while a block has what is gone", n)
	}
	w.checkWhole(r)
	w.must(r.Close())
	w.open(r)
	w.checkWhole(r)
	w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
	if m := r.Manifest(); len(m.Keeps) != 0 || len(m.Blocks) != 1 {
		t.Fatalf("%d keeps and %d blocks are left", len(m.Keeps), len(m.Blocks))
	}
	w.apply(w.encode(scrapes(far, 5))) // what comes later stays
	w.checkWhole(r)
}

func TestOldestSampleIgnoresExpiredSamplesAfterLowering(t *testing.T) {
	const from = 120 * pair.Bucket
	const cutoff = from + pair.Bucket
	w := newPairWorld(t, 1, 1)
	r := w.replicas[0]
	require.EqualValues(t, int64(math.MaxInt64), r.OldestSample())
	w.apply(w.encode(scrapes(from, 480)))
	w.must2(r.Flush(t.Context()))
	require.Less(t, r.OldestSample(), int64(cutoff))

	w.apply(AppendCutOp(nil, cutoff))
	require.EqualValues(t, cutoff, r.OldestSample())
	w.apply(AppendKeepOp(nil, math.MinInt64, math.MaxInt64))
	require.EqualValues(t, cutoff, r.OldestSample(), "the expired samples are still on disk")

	w.apply(w.encode(scrapes(from, 1)))
	require.Less(t, r.OldestSample(), int64(cutoff))
	w.must2(r.Flush(t.Context()))
	require.Less(t, r.OldestSample(), int64(cutoff))
}
