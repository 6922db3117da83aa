package engine

import (
	"context"
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

// errWriteTooLarge is temporary if a flush can free the space of the WAL.
var errWriteTooLarge = fmt.Errorf("%w: the write would leave less than half of min-free-bytes of disk space free", model.ErrReadOnly)

// commitWithinDisk commits the operations of a write, which have the given size. A standalone engine reserves their disk
// space first, so that the WAL cannot fill the disk between two checks of the free space.
func (db *DB) commitWithinDisk(ctx context.Context, ops []Op, bytes int64) error {
	// In read-only mode, only urgent writes come this far. They are small, and have a limit of their own.
	if db.opts.Replicate != nil || db.disk.ReadOnly() {
		return db.commitOps(ctx, ops)
	}

	release, err := db.disk.ReserveEntries(bytes, false)
	if err != nil {
		return errWriteTooLarge
	}
	defer release()
	return db.commitOps(ctx, ops)
}

// walGrowth decides when a flush must free the WAL, in which samples are many times larger than in blocks.
type walGrowth struct {
	// next is the value of wal.Stats.Bytes before which no further flush is due. It prevents repeated flushes if
	// segments cannot be deleted.
	next int64
}

// crowdsDisk reports whether the closed segments use more space than remains above Options.MinFreeBytes. Until that
// ends, it is true only once per segmentBytes that are written.
func (g *walGrowth) crowdsDisk(closedBytes, writtenBytes, segmentBytes, spare int64) bool {
	if closedBytes <= max(0, spare) {
		g.next = 0
		return false
	}
	if writtenBytes < g.next {
		return false
	}

	g.next = writtenBytes + segmentBytes
	return true
}
