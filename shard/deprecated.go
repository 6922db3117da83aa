package shard

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Deprecated: Use [FrozenHead].
type Cut = FrozenHead

// Deprecated: Use [Dedup].
type Choice = Dedup

// Deprecated: Use [AppendDedupOp].
func AppendChooseOp(dst []byte, t int64, label string) []byte { return AppendDedupOp(dst, t, label) }

// Deprecated: Use [Shard.DueDedup].
func (s *Shard) DueChoice(now time.Time, label string) (t int64, due bool) {
	return s.DueDedup(now, label)
}

// Deprecated: Hasten has no effect, because flushes do not wait for compactions.
func (s *Shard) Hasten() {}

// Deprecated: Use [Copier.CopyRemote].
func CopyOffer(ctx context.Context, fsys vfs.FS, id int, dir string, data []byte, fetch Fetch, reserve int64) ([]CopiedFile, uint64, error) {
	return Copier{FS: fsys, Reserve: reserve}.CopyRemote(ctx, id, dir, data, fetch)
}

// Deprecated: Use [Copier.Localize].
func Localize(ctx context.Context, fsys vfs.FS, bucket *block.Bucket, dir string, files []CopiedFile, former func(name string) string, reserve int64) error {
	return Copier{FS: fsys, Reserve: reserve, Earlier: earlierByName(former)}.Localize(ctx, bucket, dir, files)
}

// Deprecated: The head records the fingerprint of each series, so a selection needs no list of them.
type KnownSeries struct{}

// Bytes returns 0.
func (*KnownSeries) Bytes() int { return 0 }

// Deprecated: Reuse has no effect. Set model.SelectRequest.Repeated instead.
func (*Selection) Reuse(*KnownSeries) {}

// Deprecated: Known returns nil.
func (*Selection) Known() *KnownSeries { return nil }
