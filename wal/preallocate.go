package wal

import (
	"errors"
	"syscall"
	"time"

	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	// minAllocationStep is the preallocated space of a log that is written slowly, or has just been opened.
	minAllocationStep = 1 << 20
	// allocationPeriod is how long the preallocated space should last. Each extension costs an fsync.
	allocationPeriod = time.Minute
)

// allocation decides how much of a segment is preallocated. The step follows the write rate until it reaches the
// segment size. From then on, no segment is extended, so the step is no longer adjusted.
type allocation struct {
	step    int64     // bytes to preallocate after the end of the data
	stepped time.Time // when step was last adjusted
	// renewAt is the offset in the current segment at which it is extended again. It precedes the end of the preallocated
	// space, so that some remains if the disk is full by then.
	renewAt int64
}

// adjust doubles the step if the previous one lasted less than allocationPeriod, and halves it otherwise.
func (a *allocation) adjust(now time.Time, segmentSize int64) {
	if now.Sub(a.stepped) < allocationPeriod {
		a.step = min(2*a.step, segmentSize)
	} else {
		a.step /= 2
	}
	a.step = max(a.step, minAllocationStep)
	a.stepped = now
}

// extendFor preallocates more of the current segment if that is due before a write up to the offset end. It syncs the
// new size first, because recovery takes a batch that ends beyond its file for a sign of lost data.
func (l *Log) extendFor(end int64) error {
	if end <= l.allocation.renewAt {
		return nil
	}
	l.allocation.adjust(time.Now(), l.opts.SegmentSize)
	extended, err := l.preallocate(l.f, end)
	if err != nil || !extended {
		return err
	}

	defer l.noteProgress()
	return l.f.Sync()
}

// preallocate extends a segment to one step after the offset end, but not beyond the segment size. On a disk without
// space for that, the segment grows with each write instead, so that deletes and retention can still be logged.
func (l *Log) preallocate(f vfs.File, end int64) (extended bool, _ error) {
	a := &l.allocation
	target := min(end+a.step, l.opts.SegmentSize)
	a.renewAt = end + a.step/2
	if target == l.opts.SegmentSize {
		a.renewAt = max(end, target)
	}
	size, err := f.Size()
	if err != nil || size >= target {
		return false, err
	}
	if l.keepsReserve(target - size) {
		if err := f.Preallocate(target); !outOfSpace(err) {
			return true, err
		}
	}
	l.opts.Logger.Warn("not enough disk space to preallocate a WAL segment; continuing without preallocation", "dir", l.dir, "bytes", target-size)
	return false, f.Truncate(size) // a failed allocation may have used all free space
}

// keepsReserve reports whether a write of this size leaves Options.Reserve free, as far as that is known.
func (l *Log) keepsReserve(bytes int64) bool {
	if l.opts.Reserve <= 0 {
		return true
	}
	free, err := l.fs.Free(l.dir)
	return err != nil || free >= uint64(bytes+l.opts.Reserve)
}

func outOfSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
