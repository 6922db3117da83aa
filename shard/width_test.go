package shard

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// newChurnedWindow returns a replica with four hot blocks that are due for one cold window. Each block has 100 series
// of its own, whose postings use about 2 KiB.
func newChurnedWindow(t *testing.T) (*pairWorld, *pairReplica) {
	const from = 120 * pair.Bucket
	w := newPairWorld(t, 1, 1)
	w.now = from + 40*pair.Bucket
	r := w.replicas[0]
	rng := rand.New(rand.NewPCG(1, 1))
	for quarter := range int64(4) {
		b := &model.Batch{}
		for i := range 100 {
			key := model.AppendKeyLabel(nil, "__name__", fmt.Sprintf("m%016x", rng.Uint64()))
			b.Series = append(b.Series, model.BatchSeries{Key: key, From: i, To: i + 1})
			b.T = append(b.T, from+3*quarter*pair.Bucket)
			b.V = append(b.V, 1)
			b.ST = append(b.ST, 0)
		}
		w.apply(w.encode(b))
		w.must2(r.Flush(t.Context()))
	}
	return w, r
}

func TestPartsShareEncoders(t *testing.T) {
	allocated := func(retention time.Duration, parts int) uint64 {
		w, r := newChurnedWindow(t)
		r.SetSizeLimit(SizeLimit{Retention: retention})
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
		runtime.ReadMemStats(&after)
		require.Len(t, r.Blocks(), parts)
		return after.TotalAlloc - before.TotalAlloc
	}
	require.Less(t, allocated(time.Minute, 4), allocated(0, 1)*3/2)
}

func TestOversizedPostingsDoNotStopTheShard(t *testing.T) {
	for limit, tier := range map[int64]Tier{3000: Cold, 500: Hot} {
		w, r := newChurnedWindow(t)
		_, want, err := r.Hash(t.Context())
		w.must(err)
		r.Shard.opts.maxSectionBytes = limit
		w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
		require.Len(t, r.Blocks(), 4)
		require.Equal(t, tier, r.Blocks()[0].Tier)
		_, got, err := r.Hash(t.Context())
		w.must(err)
		require.Equal(t, want, got)

		r.Shard.opts.Failpoint = func(name string) { t.Errorf("the compaction was repeated: %s", name) }
		w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
	}
}

func TestDownsamplingDoesNotRewriteUnchangedParts(t *testing.T) {
	w, r := newChurnedWindow(t) // A single sample is never downsampled.
	r.SetSizeLimit(SizeLimit{Retention: time.Minute})
	w.settle(r)
	require.Len(t, r.Blocks(), 4)
	before := r.Blocks()[0].Name
	w.apply(AppendDownsampleOp(nil, Cutoffs{{T: w.now}}, ""))
	w.settle(r)
	after := r.Manifest().Blocks[0]
	require.Equal(t, r.Applied(), after.DedupedBy)
	require.Equal(t, before, after.Name)
}
