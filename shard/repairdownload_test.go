package shard

import (
	"context"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// Each operation must complete while the download of a repair is stalled.
func TestOperationsDuringRepair(t *testing.T) {
	for _, tc := range []struct {
		name string
		run  func(w *pairWorld, r *pairReplica)
		want error
	}{
		{"flush and compaction", func(w *pairWorld, r *pairReplica) {
			overwrite := scrapes(w.now, 10)
			clear(overwrite.V)
			w.apply(w.encode(overwrite))
			w.apply(w.encode(scrapes(w.now-30*pair.Bucket, 10)))
			w.must2(r.Flush(w.t.Context()))
			w.must(r.Maintain(w.t.Context(), time.UnixMilli(w.now)))
			require.Positive(w.t, r.Stats().Blocks[Cold]+r.Stats().Blocks[Warm])
		}, nil},
		{"delete", func(w *pairWorld, r *pairReplica) {
			w.apply(w.delete(one(senderLabel, "a"), math.MinInt64, math.MaxInt64))
			w.must2(r.Flush(w.t.Context()))
		}, ErrBehind},
		{"wipe", func(w *pairWorld, r *pairReplica) {
			w.must(r.Wipe(w.t.Context()))
			clear(w.model)
		}, errPreempted},
		{"removal of fetched blocks", func(w *pairWorld, r *pairReplica) {
			w.must(r.DropFetched(w.t.Context()))
		}, errPreempted},
		{"split", func(w *pairWorld, r *pairReplica) {
			p := &Partition{Layout: model.Layout{Base: 1, Shards: 2}}
			_, err := r.Split(w.t.Context(), p, Mark{Applied: r.Applied() + 1, Term: 1}, nil)
			w.must(err)
		}, errPreempted},
		{"close", func(w *pairWorld, r *pairReplica) {
			w.must(r.Close())
			w.open(r)
		}, errPreempted},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newPairWorld(t, 1, 2)
			r := w.replicas[0]
			other := w.replicas[1]
			w.apply(w.encode(scrapes(w.now, 35)))
			w.must2(r.Flush(t.Context()))
			w.must2(other.Flush(t.Context()))
			offer, err := other.Offer(t.Context())
			w.must(err)
			defer func() { w.must(offer.Release()) }()

			stalled := make(chan struct{}, fetchAhead*fetchBlocksAhead)
			resume := make(chan struct{})
			fetch := func(ctx context.Context, name string, off int64, n int, use func([]byte) error) error {
				stalled <- struct{}{}
				select {
				case <-resume:
					return offer.fetch(ctx, name, off, n, use)
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			name := r.Blocks()[0].Name
			repaired := make(chan error)
			go func(s *Shard) { repaired <- s.Repair(t.Context(), name, offer.Data, fetch) }(r.Shard)
			<-stalled
			tc.run(w, r)
			close(resume)
			require.ErrorIs(t, <-repaired, tc.want)

			if tc.want == nil {
				for _, b := range r.Blocks() {
					require.NotEqual(t, name, b.Name)
				}
			}
			if r.Partition() == nil {
				w.checkWhole(r)
			}
		})
	}
}

func TestExpiryRemovesDownloadOfRepair(t *testing.T) {
	w := newPairWorld(t, 1, 2)
	r := w.replicas[0]
	other := w.replicas[1]
	w.apply(w.encode(scrapes(w.now, 35)))
	w.must2(r.Flush(t.Context()))
	w.must2(other.Flush(t.Context()))
	offer, err := other.Offer(t.Context())
	w.must(err)
	defer func() { w.must(offer.Release()) }()
	fetchedFiles := func() []string {
		names, err := r.fs.List(r.opts.Dir)
		w.must(err)
		return slices.DeleteFunc(names, func(name string) bool { return !fetchedBlock.MatchString(name) })
	}

	// A deletion during the download fails the first attempt.
	deleteOnce := sync.OnceFunc(func() {
		w.apply(w.delete(one(senderLabel, "a"), math.MinInt64, math.MaxInt64))
		w.must2(r.Flush(t.Context()))
	})
	fetch := func(ctx context.Context, name string, off int64, n int, use func([]byte) error) error {
		deleteOnce()
		return offer.fetch(ctx, name, off, n, use)
	}
	name := r.Blocks()[0].Name
	require.ErrorIs(t, r.Repair(t.Context(), name, offer.Data, fetch), ErrBehind)
	w.must(r.Close())
	w.open(r)
	require.NotEmpty(t, fetchedFiles())

	w.apply(AppendCutOp(nil, w.now+10*pair.Bucket))
	w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
	require.Empty(t, fetchedFiles())
}
