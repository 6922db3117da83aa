package shard

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"syscall"

	"github.com/strandline-db/strandline/shard/internal/spill"
	"github.com/strandline-db/strandline/wal/vfs"
)

// indexBytesPerSeries estimates the disk space of one series in a block's index and the series table.
const indexBytesPerSeries = 64

// flushBytes is Shard.FlushBytes for a frozen head.
func (c *FrozenHead) flushBytes() int64 {
	return c.bytes + c.tails + indexBytesPerSeries*min(int64(len(c.series)), c.samples)
}

// SpaceNeeded returns the free bytes in a tier's directory that postponed background work is waiting
// for, as of the last Maintain or Purge. It is 0 if no work is waiting.
func (s *Shard) SpaceNeeded(t Tier) int64 { return s.compactor.needed[t].Load() }

// CheckSpace returns ErrNoSpace if fewer than need bytes are free in dir. If the free space is
// unknown, it returns nil.
func CheckSpace(fsys vfs.FS, dir string, need int64) error {
	if free, err := fsys.Free(dir); err == nil && free < uint64(max(0, need)) {
		return fmt.Errorf("%w: %s has %d bytes free and needs %d; delete other files or enlarge the disk", ErrNoSpace, dir, free, need)
	}
	return nil
}

// requireSpace is CheckSpace for background work, which SpaceNeeded then reports as waiting.
func (c *compactor) requireSpace(t Tier, need int64) error {
	err := CheckSpace(c.opts.FS, c.opts.tierDir(t), need)
	if err != nil {
		c.lacking[t] = max(c.lacking[t], need)
	}
	return err
}

// claimSpace is requireSpace for work that frees disk space, which may use Options.Reserve.
// With 0 bytes, it checks that a manifest can be written.
func (c *compactor) claimSpace(t Tier, bytes int64) error {
	need := bytes + c.opts.Headroom
	if c.opts.Reclaim != nil && CheckSpace(c.opts.FS, c.opts.tierDir(t), need) != nil {
		c.opts.Reclaim()
	}
	return c.requireSpace(t, need)
}

// rewriteBytes estimates the disk space for rewriting a block. The temporary files in which a large label index is
// sorted were measured at 1.5 times the size of the block's index.
func (b *BlockRef) rewriteBytes() int64 {
	scratch := b.IndexBytes * 3 / 2
	if scratch < spill.MemoryBytes {
		return b.Bytes
	}
	return b.Bytes + scratch
}

// hasSpaceFor reports whether there is disk space for a compaction, whose blocks are removed only
// afterwards. A compaction that drops deleted samples within a tier may use Options.Reserve.
func (c *compactor) hasSpaceFor(job compaction) bool {
	group, into := job.blocks, job.into
	var bytes int64
	purges := false
	for i := range group {
		bytes += group[i].rewriteBytes()
		purges = purges || group[i].Tier == into && group[i].pending(c.manifest.Dedups, c.manifest.Deletes) && len(c.manifest.toDelete(&group[i])) > 0
	}
	if purges {
		return c.claimSpace(into, bytes) == nil
	}
	return c.requireSpace(into, bytes+c.opts.Reserve) == nil
}

// outOfSpace reports whether a write failed because the disk or the quota is full. A failed fsync
// does not count, because it always stops the shard.
func outOfSpace(err error) bool {
	var op *fs.PathError
	if errors.As(err, &op) && strings.HasSuffix(op.Op, "sync") {
		return false
	}
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// abandon handles the failure of a flush or compaction that has not touched the manifest. It removes
// the new blocks and other files. It returns ErrNoSpace if the disk was full, and otherwise the cause.
func (bs *blockSet) abandon(cause error, blocks []BlockRef, files ...string) error {
	for _, b := range blocks {
		files = append(files, path.Join(bs.opts.tierDir(b.Tier), b.Name))
	}
	for _, name := range files {
		if err := bs.opts.removeIfThere(name); err != nil {
			return fmt.Errorf("failed to remove a file after the error %q: %w", cause, err)
		}
	}
	if !errors.Is(cause, ErrNoSpace) && !outOfSpace(cause) {
		return cause
	}
	bs.opts.Logger.Warn("ran out of disk space while writing blocks; will retry", "shard", bs.opts.ID, "err", cause)
	if errors.Is(cause, ErrNoSpace) {
		return cause
	}
	return fmt.Errorf("%w: %w", ErrNoSpace, cause)
}
