package shard

import (
	"path"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/pair"
	"github.com/strandline-db/strandline/wal/vfs"
)

// backfill flushes n blocks into the window that starts at from. Each has new samples.
func (w *pairWorld) backfill(r *pairReplica, from int64, n int) {
	for range n {
		w.apply(w.encode(scrapes(from+int64(r.Applied()), 10)))
		w.must2(r.Flush(w.t.Context()))
	}
}

// settledBytes returns the total size of the settled blocks.
func (r *pairReplica) settledBytes(now time.Time) (bytes int64) {
	settled := r.SettledBlocks(now)
	for _, b := range r.Blocks() {
		if settled[b.Name] {
			bytes += b.Bytes
		}
	}
	return bytes
}

// During a continuous backfill, no compaction ends without a concurrent flush.
func TestResultOfMergeIsSettledDuringBackfill(t *testing.T) {
	w := newPairWorld(t, 1, 1)
	r := w.replicas[0]
	now := time.UnixMilli(w.now)
	from := w.now - 4*pair.Bucket // in the hot tier
	w.backfill(r, from, 3)
	require.Less(t, r.settledBytes(now), totalBytes(r.Blocks()))
	for range 3 {
		r.duringRewrite(t, func() { w.must(r.Maintain(t.Context(), now)) }, func(point string) {
			if point == "merge-start" {
				w.backfill(r, from, 2)
			}
		})
		require.Len(t, r.Blocks(), 3)
		require.Equal(t, r.Blocks()[0].Bytes, r.settledBytes(now))
	}
}

// An exhausted quota does not show in the free space.
func TestBlocksAreSettledIfMergeExceedsQuota(t *testing.T) {
	w := newPairWorld(t, 1, 1)
	r := w.replicas[0]
	now := time.UnixMilli(w.now)
	w.backfill(r, 0, 3)
	w.must(r.Close())
	r.opts.FS = vfs.NewFault(r.fs, func(op vfs.Op) error {
		if op.Kind == vfs.OpCreate && strayBlock.MatchString(path.Base(op.Path)) {
			return syscall.EDQUOT
		}
		return nil
	})
	w.open(r)
	require.ErrorIs(t, r.Maintain(t.Context(), now), ErrNoSpace)
	require.Equal(t, totalBytes(r.Blocks()), r.settledBytes(now))
}

func TestFlushOfManyWindowsIsNotSettled(t *testing.T) {
	w := newPairWorld(t, 1, 1)
	r := w.replicas[0]
	w.apply(w.encode(scrapes(0, 10)))
	w.apply(w.encode(scrapes(2*pair.Bucket, 10)))
	w.must2(r.Flush(t.Context()))
	require.Len(t, r.Blocks(), 2)
	require.Len(t, r.SettledBlocks(time.UnixMilli(w.now)), 1)
}
