package shard

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/pair"
)

var overlapSeeds = flag.Uint64("overlap-seeds", 3, "number of seeds for the model tests of flushes during compactions")

// duringRewrite runs work, and calls fn at each failpoint at which the compactor must not block other operations.
func (r *pairReplica) duringRewrite(t *testing.T, work func(), fn func(point string)) {
	points := []string{"merge-start", "block-before-finish", "merge-before-manifest", "merge-after-manifest", "rollups-before-finish"}
	nested := false
	r.Shard.opts.Failpoint = func(point string) {
		if nested || !slices.Contains(points, point) {
			return
		}
		require.False(t, r.Busy(), "a flush would wait at %s", point)
		nested = true
		fn(point)
		nested = false
	}
	work()
	r.Shard.opts.Failpoint = nil
}

func (r *pairReplica) requireNoStrays(t *testing.T) {
	t.Helper()
	m := r.Manifest()
	missing, unlisted, err := CompareBlocks(r.opts, &m)
	require.NoError(t, err)
	require.Empty(t, missing)
	require.False(t, unlisted, "a block that the manifest does not list remains on disk")
}

// runOverlapping continues the log, flushes, seals, repairs and crashes in the middle of the first replica's rewrites.
func (w *tierWorld) runOverlapping(tiered bool, step func(), check func(r *pairReplica, whole bool)) {
	r := w.replicas[0]
	other := w.replicas[1]
	maintain := func() {
		w.must(r.Maintain(w.t.Context(), time.UnixMilli(w.now+w.rng.Int64N(20*pair.Bucket)-10*pair.Bucket)))
		if _, err := r.Purge(w.t.Context()); !errors.Is(err, ErrSealed) {
			w.must(err)
		}
	}
	for overlaps := 0; overlaps < 20; {
		step()
		w.flush(r)
		r.duringRewrite(w.t, maintain, func(point string) {
			if w.rng.IntN(4) > 0 {
				return
			}
			overlaps++
			for range 1 + w.rng.IntN(3) {
				step()
				if tiered {
					w.tierStep()
				}
			}
			w.flush(r)
			if w.rng.IntN(6) == 0 {
				w.flush(other)
				w.borrow(r, other)
			}
			crashed := &pairReplica{name: "after a crash at " + point, fs: r.fs.CrashClone(w.rng, 50), opts: r.opts}
			crashed.opts.FS = crashed.fs
			w.open(crashed)
			check(crashed, true)
			crashed.requireNoStrays(w.t)
			w.must(crashed.Close())
		})
		check(r, true)
		r.requireNoStrays(w.t)
		w.work(other)
	}
	w.sameHash()
}

//tier:long
func TestFlushDuringRewriteModel(t *testing.T) {
	for seed := range *overlapSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newTierWorld(newPairWorld(t, 75000+seed, 2))
			w.runOverlapping(seed%2 == 1, w.mixedStep, w.checkPairs)
		})
	}
}

//tier:long
func TestFlushDuringDownsamplingModel(t *testing.T) {
	for seed := range *overlapSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := newDownsampleWorld(t, 75000+seed, 2)
			newTierWorld(d.pairWorld).runOverlapping(seed%2 == 1, d.step, d.check)
		})
	}
}

// Each operation runs when a compaction has written its block. The compaction must commit after a flush, and
// must be discarded if its inputs have been replaced.
func TestOperationsDuringCompaction(t *testing.T) {
	withOffer := func(w *tierWorld, r *pairReplica, use func(context.Context, *Offer) error) {
		offer, err := r.Offer(w.t.Context())
		w.must(err)
		w.must(errors.Join(use(w.t.Context(), offer), offer.Release()))
	}
	for _, tc := range []struct {
		name string
		run  func(w *tierWorld, r *pairReplica)
		want [3]int // blocks by tier
	}{
		{"overwrite", func(w *tierWorld, r *pairReplica) {
			b := scrapes(w.now, 10)
			clear(b.V)
			w.apply(w.encode(b))
			w.flush(r)
		}, [3]int{Hot: 1, Warm: 1}},
		{"delete", func(w *tierWorld, r *pairReplica) {
			w.apply(w.delete(one(senderLabel, "a"), math.MinInt64, math.MaxInt64))
			w.flush(r)
		}, [3]int{Warm: 1}},
		{"deduplication", func(w *tierWorld, r *pairReplica) {
			w.dedup(w.now + 2*pair.Bucket)
			w.apply(AppendDedupOp(nil, w.deduped, senderLabel))
			w.flush(r)
		}, [3]int{Warm: 1}},
		{"install", func(w *tierWorld, r *pairReplica) {
			withOffer(w, r, func(ctx context.Context, o *Offer) error { return r.Install(ctx, o.Data, o.Manifest.Mark(), o.fetch) })
		}, [3]int{Hot: 1}},
		{"repair", func(w *tierWorld, r *pairReplica) {
			withOffer(w, r, func(ctx context.Context, o *Offer) error { return r.Repair(ctx, r.Blocks()[0].Name, o.Data, o.fetch) })
		}, [3]int{Hot: 1}},
		{"repair that cannot start", func(w *tierWorld, r *pairReplica) {
			withOffer(w, r, func(ctx context.Context, o *Offer) error {
				unreachable := func(context.Context, string, int64, int, func([]byte) error) error { return io.ErrClosedPipe }
				require.ErrorIs(w.t, r.Repair(ctx, r.Blocks()[0].Name, o.Data, unreachable), io.ErrClosedPipe)
				return nil
			})
		}, [3]int{Warm: 1}},
		{"repair that fails after its transfer", func(w *tierWorld, r *pairReplica) {
			withOffer(w, r, func(ctx context.Context, o *Offer) error {
				garbage := func(_ context.Context, _ string, _ int64, n int, use func([]byte) error) error {
					return use(make([]byte, n))
				}
				require.Error(w.t, r.Repair(ctx, r.Blocks()[0].Name, o.Data, garbage))
				return nil
			})
		}, [3]int{Warm: 1}},
		{"wipe", func(w *tierWorld, r *pairReplica) {
			w.must(r.Wipe(w.t.Context()))
			clear(w.model)
		}, [3]int{}},
		{"adoption", func(w *tierWorld, r *pairReplica) {
			from, to := r.opts.windowOf(w.now, r.opts.ColdWindow)
			w.apply(AppendSealOp(nil, from, to))
			u, err := w.upload(r)
			w.must(err)
			w.apply(u.Op)
			w.flush(r)
			w.must(errors.Join(r.SyncObjects(w.t.Context(), true), u.Close()))
		}, [3]int{Cold: 1}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newTierWorld(newPairWorld(t, 1, 1))
			r := w.replicas[0]
			w.apply(w.encode(scrapes(w.now, 35)))
			w.flush(r)
			ran := false
			maintain := func() { w.must(r.Maintain(t.Context(), time.UnixMilli(w.now+15*pair.Bucket))) }
			r.duringRewrite(t, maintain, func(point string) {
				if point == "merge-before-manifest" && !ran {
					ran = true
					tc.run(w, r)
				}
			})
			require.True(t, ran)
			require.Equal(t, tc.want, r.Stats().Blocks)
			r.requireNoStrays(t)
			w.checkWhole(r)
			maintain()
			w.checkWhole(r)
		})
	}
}

// After a repair, a block can reach the same log index as the next flush, which must still take precedence.
func TestRewriteConflictsWithEarlierLogIndex(t *testing.T) {
	input := BlockRef{Name: "0", MaxT: 10, ToIndex: 7}
	output := BlockRef{Name: "2", MaxT: 10, ToIndex: 7}
	c := &compactor{manifest: &Manifest{Blocks: []BlockRef{input}}}
	for flushed, want := range map[BlockRef]bool{
		{Name: "1", MaxT: 10, ToIndex: 7}:           true,
		{Name: "1", MaxT: 10, ToIndex: 8}:           false,
		{Name: "1", MinT: 11, MaxT: 20, ToIndex: 7}: false,
	} {
		current := &Manifest{Blocks: []BlockRef{input, flushed}}
		require.Equal(t, want, c.conflicts(current, []BlockRef{output}, map[string]bool{input.Name: true}), "%+v", flushed)
	}
}
