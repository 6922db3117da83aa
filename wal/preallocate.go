package wal

import (
	"errors"
	"syscall"
	"time"

	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	// minAllocationStep is the preallocated space and the segment size of a log that is written slowly, or has just been opened.
	minAllocationStep = 1 << 20
	// allocationPeriod is how long half of the preallocated space should last. Each extension costs an fsync.
	allocationPeriod = time.Minute
	// segmentPeriod is how long a segment should last. It is short compared with the time between flushes, because only
	// whole segments are deleted.
	segmentPeriod = 10 * time.Minute
)

// allocation derives the size of segments and of their preallocated space from the write rate.
type allocation struct {
	step          int64 // bytes to preallocate after the end of the data
	segmentTarget int64 // size at which a segment ends if there is disk space for the next one
	// renewAt is the offset in the current segment at which it is extended again. It precedes the end of the preallocated
	// space, so that some remains if the disk is full by then.
	renewAt int64

	written    int64 // bytes since measuredAt
	measuredAt time.Time
}

// adjust applies the write rate since the last adjustment, unless that is too recent for a measurement. The step at most
// doubles, so that a short burst does not occupy much disk space.
func (a *allocation) adjust(now time.Time, maxBytes int64) {
	elapsed := now.Sub(a.measuredAt)
	if a.written < minAllocationStep/4 && elapsed < allocationPeriod {
		return
	}

	bytesPerSecond := float64(a.written) / max(elapsed, time.Millisecond).Seconds()
	bytesIn := func(d time.Duration) int64 {
		return max(minAllocationStep, int64(min(bytesPerSecond*d.Seconds(), float64(maxBytes))))
	}
	a.step = min(2*a.step, bytesIn(2*allocationPeriod))
	a.segmentTarget = bytesIn(segmentPeriod)

	a.written = 0
	a.measuredAt = now
}

// segmentEndsBefore reports whether a batch of this size belongs in a new segment. On a disk that is nearly full, the
// current one is used up to Options.SegmentSize.
func (l *Log) segmentEndsBefore(bytes int64) bool {
	if l.off+bytes > l.opts.SegmentSize {
		return true
	}
	return l.off >= l.allocation.segmentTarget && l.hasSpareSpace(l.newSegmentBytes())
}

// newSegmentBytes returns the maximum space that the next segment would preallocate.
func (l *Log) newSegmentBytes() int64 { return min(2*l.allocation.step, l.opts.SegmentSize) }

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

// hasSpareSpace reports whether an optional write of this size is known to leave Options.Reserve free. It requires a
// margin even without a reserve, because a failed write stops the log.
func (l *Log) hasSpareSpace(bytes int64) bool {
	free, err := l.fs.Free(l.dir)
	return err == nil && free >= uint64(bytes+max(0, l.opts.Reserve)+minAllocationStep)
}

func outOfSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
