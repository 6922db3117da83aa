package shard

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/pair"
	"github.com/strandline-db/strandline/wal/vfs"
)

// randomSizeLimit returns no limit, or one that changes the width of new blocks and halves some existing ones.
func randomSizeLimit(rng *rand.Rand, s *Shard) (limit SizeLimit) {
	if rng.IntN(3) == 0 {
		return limit
	}
	limit.Retention = blocksPerRetention * s.opts.ColdWindow >> rng.IntN(5)
	for _, b := range s.Blocks() {
		if rng.IntN(2) == 0 {
			limit.Halve = append(limit.Halve, b.Name)
		}
	}
	return limit
}

// TestHalvingCrash cuts the power at every step of the halvings that a retention cutoff causes.
func TestHalvingCrash(t *testing.T) {
	const from = 120 * pair.Bucket
	const cutoff = from + 10*pair.Bucket
	w := newPairWorld(t, 1, 1)
	r := w.replicas[0]
	w.now = from + 40*pair.Bucket
	w.apply(w.encode(scrapes(from, 480)))
	w.must2(r.Flush(t.Context()))
	w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
	require.Len(t, r.Blocks(), 1)
	w.apply(AppendCutOp(nil, cutoff))
	_, want, err := r.Hash(t.Context())
	w.must(err)

	finish := func(r *pairReplica) {
		w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
		_, got, err := r.Hash(t.Context())
		w.must(err)
		require.Equal(t, want, got, r.name)
		require.Len(t, r.Blocks(), 1, r.name)
		require.EqualValues(t, from+9*pair.Bucket, r.Blocks()[0].MinT, r.name)
	}
	steps := map[string]int{}
	r.Shard.opts.Failpoint = func(name string) {
		steps[name]++
		clone := &pairReplica{name: name, fs: r.fs.CrashClone(w.rng, 50), opts: r.opts}
		clone.opts.FS = clone.fs
		w.open(clone)
		finish(clone)
		w.must(clone.Close())
	}
	finish(r)
	require.Equal(t, 2, steps["merge-before-manifest"])
}

// TestRepairOfHalvesFetchesWholeBlockOnce repairs a replica from one that has not halved the block.
func TestRepairOfHalvesFetchesWholeBlockOnce(t *testing.T) {
	const from = 120 * pair.Bucket
	w := newPairWorld(t, 1, 2)
	r, peer := w.replicas[0], w.replicas[1]
	w.now = from + 40*pair.Bucket
	w.apply(w.encode(scrapes(from, 480)))
	for _, x := range w.replicas {
		w.must2(x.Flush(t.Context()))
		w.must(x.Maintain(t.Context(), time.UnixMilli(w.now)))
	}
	r.SetSizeLimit(SizeLimit{Halve: []string{r.Blocks()[0].Name}})
	w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
	halves := r.Blocks()
	require.Len(t, halves, 2)
	for _, b := range r.blocks.live.current().blocks {
		require.Error(t, r.blocks.suspect(b, &model.CorruptionError{Path: b.path, Err: ErrManifest}))
	}

	offer, err := peer.Offer(t.Context())
	w.must(err)
	defer func() { w.must(offer.Release()) }()
	for _, half := range halves {
		w.must(r.Repair(t.Context(), half.Name, offer.Data, offer.fetch))
	}
	require.Len(t, r.Blocks(), 1)
	require.True(t, r.Sound())
	w.sameHash()
}

func TestDuplicatesCountUnlessTheyCanBeCompacted(t *testing.T) {
	const from = 120 * pair.Bucket
	w := newPairWorld(t, 1, 2)
	r, peer := w.replicas[0], w.replicas[1]
	w.now = from + 40*pair.Bucket
	w.apply(w.encode(scrapes(from, 480)))
	for _, x := range w.replicas {
		w.must2(x.Flush(t.Context()))
		w.must(x.Maintain(t.Context(), time.UnixMilli(w.now)))
	}
	r.SetSizeLimit(SizeLimit{Halve: []string{r.Blocks()[0].Name}})
	w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
	half := r.blocks.live.current().blocks[0]
	require.Error(t, r.blocks.suspect(half, &model.CorruptionError{Path: half.path, Err: ErrManifest}))
	offer, err := peer.Offer(t.Context())
	w.must(err)
	defer func() { w.must(offer.Release()) }()
	w.must(r.Repair(t.Context(), half.ref.Name, offer.Data, offer.fetch))
	require.Len(t, r.Blocks(), 2)
	require.Len(t, r.BlocksWithoutDuplicates(), 1)

	r.fs.SetFree(uint64(totalBytes(r.Blocks()) - 1))
	w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
	require.Len(t, r.BlocksWithoutDuplicates(), 2, "the compaction lacks disk space")
	r.fs.SetFree(1 << 40)

	tooLarge := &r.blocks.live.current().blocks[0].tooLarge
	tooLarge.Store(true)
	w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
	require.Len(t, r.BlocksWithoutDuplicates(), 2, "the result would be too large")
	tooLarge.Store(false)

	r.Shard.opts.Jobs = jobsWithPostponed(t, budget.JobCompaction, r.ID())
	w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
	require.Len(t, r.BlocksWithoutDuplicates(), 2, "the compaction is postponed")
	r.Shard.opts.Jobs = nil

	w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
	require.Len(t, r.Blocks(), 1)
}

// jobsWithPostponed returns the jobs of a process that has crashed twice during the same job.
func jobsWithPostponed(t *testing.T, kind budget.JobKind, shard int) *budget.Jobs {
	var jobs *budget.Jobs
	fs := vfs.NewMem()
	start := func() {
		jobs = budget.NewJobs(budget.JobOptions{})
		t.Cleanup(jobs.TrackCrashes(fs, "jobs"))
	}
	start()
	for range 2 {
		require.NoError(t, jobs.Run(t.Context(), kind, shard, func(context.Context) error {
			data, err := vfs.ReadFile(fs, "jobs")
			require.NoError(t, err)
			fs = vfs.NewMem()
			return vfs.WriteFile(fs, "jobs", data)
		}))
		start()
	}
	return jobs
}
