package wal

import (
	"cmp"
	"math"
	"path"
	"slices"
)

const (
	// maxCopy is the maximum size of a stream that is copied forward while writers wait. It is also the size at which a
	// batch of copies is complete.
	maxCopy = 1 << 20
	// maxCopyAtClose is the maximum size of all entries that Close copies forward.
	maxCopyAtClose = 32 << 20
	// minRelease is the minimum disk space that justifies a copy or an early start of the next segment.
	minRelease = 256 << 10
)

// releasePolicy limits the live entries that are copied forward so that their segments can be deleted.
type releasePolicy struct {
	minBytes       int64 // of the deleted segments
	minRatio       int64 // of the deleted bytes to the copied bytes
	maxStreamBytes int64
	maxTotalBytes  int64
}

// policyWhileOpen copies little, because writers wait for it, and because the next flush would discard most copies.
func (l *Log) policyWhileOpen() releasePolicy {
	return releasePolicy{minBytes: min(minRelease, l.opts.SegmentSize/4), minRatio: 16, maxStreamBytes: maxCopy, maxTotalBytes: math.MaxInt64}
}

// policyAtClose also copies the entries that a Raft log keeps after a flush.
func (l *Log) policyAtClose() releasePolicy {
	return releasePolicy{minBytes: min(minRelease, l.opts.SegmentSize/4), minRatio: 2, maxStreamBytes: maxCopyAtClose, maxTotalBytes: maxCopyAtClose}
}

// segmentUse is the size of a segment, and the streams whose first live entry it contains.
type segmentUse struct {
	bytes   int64
	streams []*liveStream
}

// liveStream is a stream with live entries.
type liveStream struct {
	id StreamID
	stream
}

// releasePlan is the optional work before segments are deleted. The zero value means that there is none.
type releasePlan struct {
	copies    []*liveStream
	copyBytes int64
	roll      bool // the current segment is deleted too
}

// plan chooses the work for the segments of a log, which are in ascending order and end with the current one.
func (p releasePolicy) plan(segments []segmentUse) (plan releasePlan) {
	// Closed segments before the first live entry are deleted without any work.
	for len(segments) > 1 && len(segments[0].streams) == 0 {
		segments = segments[1:]
	}

	// next is the plan that deletes all segments so far, and gain is what it frees in addition to plan.
	var next releasePlan
	var gain int64
	for i, segment := range segments {
		for _, s := range segment.streams {
			bytes := s.liveBytes(p.maxStreamBytes)
			next.copies = append(next.copies, s)
			next.copyBytes += bytes
			if bytes > p.maxStreamBytes || next.copyBytes > p.maxTotalBytes {
				return plan
			}
		}
		next.roll = i == len(segments)-1
		gain += segment.bytes

		if gain >= max(p.minBytes, p.minRatio*(next.copyBytes-plan.copyBytes)) {
			plan = next
			gain = 0
		}
	}
	return plan
}

// segmentUses describes all segments. The caller must hold l.write, without which the state does not change.
func (l *Log) segmentUses() []segmentUse {
	var segments []segmentUse
	for _, bytes := range l.closedSizes {
		segments = append(segments, segmentUse{bytes: bytes})
	}
	segments = append(segments, segmentUse{bytes: l.off})

	for id, s := range l.st.streams {
		if len(s.at) > 0 {
			segment := &segments[s.at[0].seq-l.oldest]
			segment.streams = append(segment.streams, &liveStream{id, *s})
		}
	}
	for _, segment := range segments {
		slices.SortFunc(segment.streams, func(a, b *liveStream) int { return cmp.Compare(a.id, b.id) })
	}
	return segments
}

// releaseTruncated frees the disk space of entries that have been discarded.
func (l *Log) releaseTruncated() error {
	l.write <- struct{}{}
	defer l.unlock()
	l.mu.Lock()
	failed, closed := l.mu.failed, l.mu.closed
	l.mu.Unlock()
	if failed != nil || closed {
		return failed
	}

	l.truncated = true
	return l.releaseLocked(l.policyWhileOpen())
}

// releaseLocked deletes the segments without live entries, and those that the policy allows it to empty. The caller
// must hold l.write. After an error, the log has failed.
func (l *Log) releaseLocked(policy releasePolicy) (err error) {
	defer l.writing.Store(0)
	defer func() {
		if err != nil {
			err = l.failLocked(err)
		}
	}()

	// These come first, because they may provide the disk space for the plan.
	if err := l.deleteUnusedSegments(); err != nil {
		return err
	}

	plan := policy.plan(l.segmentUses())
	if !plan.roll && len(plan.copies) == 0 || !l.canAfford(plan) {
		return nil
	}

	l.beginWriting()
	if plan.roll {
		if err := l.nextSegment(); err != nil {
			return err
		}
	}
	if err := l.copyForward(plan.copies); err != nil {
		return err
	}

	// Recovery truncates a corrupt last batch, and reports only the loss of one write. That batch must therefore not
	// have the only copy of older entries or values.
	if err := l.appendBatch(l.st.opening(make([]byte, batchHeader))); err != nil {
		return err
	}
	return l.deleteUnusedSegments()
}

// canAfford reports whether there is disk space for a plan.
func (l *Log) canAfford(plan releasePlan) bool {
	if plan.roll {
		return l.hasSpareSpace(plan.copyBytes + l.newSegmentBytes())
	}
	return l.hasSpareSpace(plan.copyBytes)
}

// copyForward rewrites streams at the end of the log. Each is a reset and its live entries, within one batch.
func (l *Log) copyForward(streams []*liveStream) error {
	buf := make([]byte, batchHeader)
	for i, s := range streams {
		l.noteProgress()
		buf = appendControl(buf, kindReset, s.id, s.base)
		err := l.ReadRanges([]Range{{Stream: s.id, First: s.base + 1, Last: s.last}}, func(e *Entry) error {
			buf = appendEntry(buf, e)
			return nil
		})
		if err != nil {
			return err
		}

		if len(buf) >= maxCopy || i == len(streams)-1 {
			if err := l.appendBatch(buf); err != nil {
				return err
			}
			buf = buf[:batchHeader]
		}
	}
	return nil
}

// deleteUnusedSegments deletes the closed segments before the oldest live entry.
func (l *Log) deleteUnusedSegments() error {
	keep, live := l.st.oldest()
	if !live {
		keep = l.seq
	}

	for l.oldest < keep {
		l.beginWriting() // for each segment, because deleting many of them does not mean that the disk hangs
		l.opts.Failpoint("wal-drop-segment")
		if err := l.fs.Remove(path.Join(l.dir, segmentName(l.oldest))); err != nil {
			return err
		}
		// A crash that kept only a later deletion would leave a gap, so each one is synced.
		if err := l.fs.SyncDir(l.dir); err != nil {
			return err
		}

		l.oldest++
		l.closedSizes = l.closedSizes[1:]
		l.countSegments()
	}
	return nil
}
