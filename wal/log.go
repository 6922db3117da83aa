package wal

import (
	"errors"
	"fmt"
	"io"
	"path"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/wal/vfs"
)

// Log is an open log.
type Log struct {
	opts Options
	fs   vfs.FS
	dir  string
	lock io.Closer

	// The batch that gathers while another is being written.
	mu struct {
		sync.Mutex
		next   *batch
		last   map[StreamID]uint64 // as it will be once next is durable
		group  groupCommit
		failed error
		closed bool
	}
	// anchor detects the removal of the current segment; see CheckInPlace.
	anchor struct {
		sync.Mutex
		segment *vfs.Anchor
	}
	// state of the streams, as of the last durable batch.
	stMu sync.RWMutex
	st   *state

	// write holds a token of the one caller that writes; it guards what follows. It is a
	// channel and no mutex: a test on virtual time must see that who waits for a disk waits.
	write      chan struct{}
	pacer      pacer
	f          vfs.File
	seq        uint64
	off        int64
	allocation allocation
	number     uint64 // of the last batch; changed under stMu too
	oldest     uint64 // segment
	// closedSizes has the size of each segment from oldest to the one before seq.
	closedSizes []int64
	truncated   bool // entries have been discarded since Open
	spare       []byte
	usualBytes  int // the slowly decaying maximum of the sizes of batches
	scanBuf     []byte
	offline     bool // being verified, not opened
	healing     bool // opened once more, after a quarantine

	opened  time.Time
	writing atomic.Int64 // when what is asked of the disk now was begun, in nanoseconds since opened; 0: nothing is

	statsMu     sync.Mutex
	stats       Stats
	closedBytes int64 // the sum of closedSizes
}

// batch is the records of callers that wait for the same fsync.
type batch struct {
	buf  []byte        // with room for the header
	done chan struct{} // closed when err says what became of it
	err  error
}

// Stats are figures of a log since it was opened.
type Stats struct {
	Segments  int
	Batches   int64
	Bytes     int64 // written
	Fsyncs    int64
	SyncTime  time.Duration // that they took together
	TornTails int64         // cut on start-up: 0 or 1
	Damaged   int64         // times that the log was found damaged on start-up, or to lack files: 0 or 1
}

// Open opens the log in dir, which it makes if there is none, reads it through and
// cuts a torn tail. All or nothing; one opener at a time.
func Open(dir string, o *Options) (_ *Log, err error) {
	l := &Log{dir: dir, st: newState(), write: make(chan struct{}, 1), opened: time.Now()}
	l.allocation = allocation{step: minAllocationStep, segmentTarget: minAllocationStep, measuredAt: l.opened}
	if o != nil {
		l.opts = *o
	}
	l.opts.EnsureDefaults()
	if err := l.opts.Validate(); err != nil {
		return nil, err
	}
	l.fs = l.opts.FS
	if err := l.fs.MkdirAll(dir); err != nil {
		return nil, err
	}
	if err := l.fs.SyncDir(path.Dir(dir)); err != nil {
		return nil, err
	}
	if l.lock, err = l.fs.Lock(path.Join(dir, "LOCK")); err != nil {
		return nil, err
	}
	if err := l.start(); err != nil {
		if l.f != nil {
			err = errors.Join(err, l.f.Close())
		}
		return nil, errors.Join(err, l.replaceAnchor(nil), l.lock.Close())
	}
	l.scanBuf = nil
	l.mu.next = l.newBatch()
	l.mu.group.maxWait = l.opts.Pace
	l.mu.last = map[StreamID]uint64{}
	for id, s := range l.st.streams {
		l.mu.last[id] = s.last
	}
	return l, nil
}

// start reads the log. It syncs the directory first, because the previous process may have been killed between
// a change of the directory and its sync.
func (l *Log) start() error {
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	if err := l.recoverOrQuarantine(); err != nil {
		return err
	}
	return l.anchorSegment(l.seq)
}

func (l *Log) newBatch() *batch {
	return &batch{buf: make([]byte, batchHeader, 64<<10), done: make(chan struct{})}
}

// Append makes entries durable. It shares its write and its fsync with callers that
// come at the same time. Each stream's indexes must follow its last without a gap.
func (l *Log) Append(entries []Entry) error {
	p, err := l.Begin(entries)
	if err != nil {
		return err
	}
	return p.Wait()
}

// Pending is entries that have their place in the log and are not yet durable.
type Pending struct {
	l *Log
	b *batch
}

// Wait returns once the entries are durable, or the log has failed. It is to be called,
// by any goroutine: those who wait do the writing.
func (p Pending) Wait() error { return p.l.await(p.b) }

// Begin is Append's first half: the entries have their place, before all that comes later, and
// reads don't see them until they are durable. Errors are those of what is asked; that of writing
// comes from Wait. A stream's tail is one caller's affair: it waits for what it has begun before it
// cuts or resets, and for these before it appends again. Entries that are too many for one batch
// go into several: after a crash the first may be there alone.
func (l *Log) Begin(entries []Entry) (Pending, error) {
	if slices.ContainsFunc(entries, func(e Entry) bool { return e.size() > maxEntries }) {
		return Pending{}, ErrTooLarge
	}
	for {
		n, size := fitting(entries)
		b, err := l.joinEntries(entries[:n], size)
		if entries = entries[n:]; err != nil || len(entries) == 0 {
			return Pending{l, b}, err // what came before is in b or in a batch that is durable
		}
	}
}

// maxEntries bounds the bytes of entries that join a batch together.
const maxEntries = maxBatch / 2

// size is how many bytes an entry takes in a batch, at most.
func (e *Entry) size() int { return len(e.Data) + 40 }

// fitting returns how many of the first entries may join a batch together, and their size.
func fitting(entries []Entry) (n, size int) {
	for ; n < len(entries) && size+entries[n].size() <= maxEntries; n++ {
		size += entries[n].size()
	}
	return n, size
}

func (l *Log) joinEntries(entries []Entry, size int) (*batch, error) {
	return l.join(func(b *batch) error {
		next := map[StreamID]uint64{}
		for i := range entries {
			e := &entries[i]
			last, seen := next[e.Stream]
			if !seen {
				last = l.mu.last[e.Stream]
			}
			if e.Index != last+1 {
				return fmt.Errorf("%w: stream %d ends at index %d, got index %d", ErrOrder, e.Stream, last, e.Index)
			}
			next[e.Stream] = e.Index
		}
		if cap(b.buf)-len(b.buf) < size { // twofold, in few steps
			b.buf = slices.Grow(b.buf, max(size, cap(b.buf)))
		}
		for i := range entries {
			b.buf = appendEntry(b.buf, &entries[i])
		}
		now := time.Now()
		for id, last := range next {
			l.mu.last[id] = last
			l.mu.group.join(id, now)
		}
		return nil
	})
}

// join adds records to the gathering batch. add runs under l.mu and changes nothing
// when it fails.
func (l *Log) join(add func(*batch) error) (*batch, error) {
	for {
		l.mu.Lock()
		if err := l.usableLocked(); err != nil {
			l.mu.Unlock()
			return nil, err
		}
		b := l.mu.next
		if len(b.buf) < maxEntries {
			err := add(b)
			l.mu.Unlock()
			return b, err
		}
		l.mu.Unlock()
		if err := l.await(b); err != nil { // full: help to write it, then try the next
			return nil, err
		}
	}
}

func (l *Log) usableLocked() error {
	if l.mu.failed != nil {
		return l.mu.failed
	}
	if l.mu.closed {
		return ErrClosed
	}
	return nil
}

// await returns once b is durable. Whoever finds it not yet written writes it,
// together with what others have put into it meanwhile.
func (l *Log) await(b *batch) error {
	select {
	case <-b.done:
		return b.err
	case l.write <- struct{}{}:
		defer l.unlock()
	}
	select {
	case <-b.done:
		return b.err
	default:
	}
	if l.opts.Pace > 0 {
		l.gather(b)
	}
	l.mu.Lock()
	failed := l.mu.failed
	next := l.newBatchFrom(l.spare)
	l.spare = nil
	l.mu.next = next
	l.mu.Unlock()
	if failed == nil {
		failed = l.writeBatch(b)
	}
	l.keepSpare(b.buf)
	b.buf = nil
	b.err = failed
	close(b.done)
	return failed
}

// keepSpare keeps a written buffer for a later batch, unless it is much larger than recent batches.
func (l *Log) keepSpare(buf []byte) {
	const alwaysKept = 256 << 10
	l.usualBytes = max(len(buf), l.usualBytes-l.usualBytes/16)
	if cap(buf) <= alwaysKept+4*l.usualBytes {
		l.spare = buf
	}
}

func (l *Log) unlock() { <-l.write }

// gather waits until it is time to write b, and lets other callers run, who may be about
// to join it, for as long as they do.
func (l *Log) gather(b *batch) {
	if rest := l.pacer.take(time.Now(), l.opts.Pace); rest > 0 {
		time.Sleep(rest)
	} else {
		l.waitForGroup()
	}
	for had := -1; ; {
		l.mu.Lock()
		size := len(b.buf)
		l.mu.Unlock()
		if size == had {
			return
		}
		had = size
		runtime.Gosched()
	}
}

// waitForGroup waits for the streams that are expected in this round; see groupCommit.
func (l *Log) waitForGroup() {
	l.mu.Lock()
	whole, rest := l.mu.group.wait(time.Now())
	l.mu.Unlock()
	if rest <= 0 {
		return
	}
	timer := time.NewTimer(rest)
	defer timer.Stop()
	select {
	case <-whole:
	case <-timer.C:
	}
}

func (l *Log) newBatchFrom(buf []byte) *batch {
	if cap(buf) < batchHeader || cap(buf) > 16<<20 {
		return l.newBatch()
	}
	return &batch{buf: buf[:batchHeader], done: make(chan struct{})}
}

// writeBatch writes b, syncs, and brings the state up to date. After an error the
// log has failed.
func (l *Log) writeBatch(b *batch) (err error) {
	defer func() {
		if err != nil {
			err = l.failLocked(err)
		}
	}()
	if len(b.buf) == batchHeader {
		return nil
	}
	l.beginWriting()
	defer l.writing.Store(0)
	return l.appendBatch(b.buf)
}

// failLocked stops the log permanently. The caller must hold l.write.
func (l *Log) failLocked(err error) error {
	err = fmt.Errorf("%w: %w", ErrFailed, err)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.failed = err
	return err
}

// appendBatch writes one batch, to a new segment if that is due.
func (l *Log) appendBatch(buf []byte) error {
	var err error
	switch {
	case l.off == segmentHeader: // A crash may have interrupted roll.
		err = l.putOpening()
	case l.segmentEndsBefore(int64(len(buf))):
		err = l.nextSegment()
	}
	if err != nil {
		return err
	}
	return l.put(buf)
}

// put writes one batch at the end of the segment, syncs it and applies it to the state.
func (l *Log) put(buf []byte) error {
	l.allocation.written += int64(len(buf))
	if err := l.extendFor(l.off + int64(len(buf))); err != nil {
		return err
	}
	finishBatch(buf, l.number+1, l.seq, l.off)
	l.opts.Failpoint("wal-before-write")
	if _, err := l.f.WriteAt(buf, l.off); err != nil {
		return err
	}
	l.opts.Failpoint("wal-before-sync")
	start := time.Now()
	if err := l.f.Sync(); err != nil {
		return err
	}
	took := time.Since(start)
	l.noteProgress()
	l.opts.Failpoint("wal-after-sync")

	// An fsync of a removed file succeeds, but the batch would be lost at the next start.
	if err := l.CheckInPlace(); err != nil {
		return err
	}

	l.stMu.Lock()
	err := eachRecord(buf[batchHeader:], func(r *record) error { return l.st.absorb(r, l.seq, l.off) })
	l.number++
	l.stMu.Unlock()
	l.off += int64(len(buf))
	l.statsMu.Lock()
	defer l.statsMu.Unlock()
	l.stats.Batches++
	l.stats.Fsyncs++
	l.stats.SyncTime += took
	l.stats.Bytes += int64(len(buf))
	return err
}

// nextSegment closes the current segment and begins the next one.
func (l *Log) nextSegment() error {
	// The next segment is created by its path, which must not lead into a directory that has replaced the log's.
	if err := l.CheckInPlace(); err != nil {
		return err
	}

	// Unused preallocated space would stay allocated until the segment is deleted.
	if err := l.f.Truncate(l.off); err != nil {
		return err
	}
	if err := errors.Join(l.f.Sync(), l.f.Close()); err != nil {
		return err
	}
	l.noteProgress()
	l.f = nil
	l.closedSizes = append(l.closedSizes, l.off)
	l.allocation.adjust(time.Now(), l.opts.SegmentSize)
	return l.roll(l.seq + 1)
}

// roll durably creates segment seq, and starts it with the state of all streams.
func (l *Log) roll(seq uint64) error {
	l.opts.Failpoint("wal-roll")
	f, err := l.fs.Create(path.Join(l.dir, segmentName(seq)))
	if err != nil {
		return err
	}
	l.f = f
	if err := l.anchorSegment(seq); err != nil {
		return err
	}
	if _, err := l.preallocate(f, 0); err != nil {
		return err
	}
	if _, err := f.WriteAt(appendSegmentHeader(seq), 0); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	l.noteProgress()
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	l.noteProgress()

	l.seq, l.off = seq, segmentHeader
	if err := l.noteNewest(l.seq); err != nil {
		return err
	}
	l.noteProgress()

	if l.oldest == 0 {
		l.oldest = seq
	}
	l.countSegments()
	return l.putOpening()
}

// putOpening writes the first batch of a segment, unless the log has no streams.
func (l *Log) putOpening() error {
	l.stMu.RLock()
	opening := l.st.opening(make([]byte, batchHeader))
	l.stMu.RUnlock()
	if len(opening) == batchHeader {
		return nil
	}
	return l.put(opening)
}

// control makes a control record durable. at says, of the stream's last index with all that
// gathers before the record, which index it is about and what the last one is then.
func (l *Log) control(kind byte, s StreamID, at func(last uint64) (index, then uint64)) error {
	b, err := l.join(func(b *batch) error {
		index, last := at(l.mu.last[s])
		b.buf = appendControl(b.buf, kind, s, index)
		l.mu.last[s] = last
		return nil
	})
	if err != nil {
		return err
	}
	return l.await(b)
}

// TruncateFront says that entries up to the index, inclusive, are no longer needed.
// It is durable on return, and segments that are mostly unused have been deleted; see release.go.
func (l *Log) TruncateFront(s StreamID, upto uint64) error {
	l.stMu.RLock()
	x, ok := l.st.streams[s]
	nothing := !ok || upto <= x.base
	if ok {
		upto = min(upto, x.last) // what is not durable yet is needed
	}
	l.stMu.RUnlock()
	if nothing {
		return nil
	}
	if l.opts.BeforeTruncate != nil {
		l.opts.BeforeTruncate(s, upto)
	}
	if err := l.control(kindFront, s, func(last uint64) (uint64, uint64) { return min(upto, last), last }); err != nil {
		return err
	}
	return l.releaseTruncated()
}

// TruncateBack cuts the entries from the index on; it may come again with other
// content. Durable on return.
func (l *Log) TruncateBack(s StreamID, from uint64) error {
	if from == 0 {
		return fmt.Errorf("%w: index 0 is invalid", ErrOrder)
	}
	base := l.Base(s)
	from = max(from, base+1)
	return l.control(kindBack, s, func(last uint64) (uint64, uint64) { return from, max(base, min(last, from-1)) })
}

// Reset drops all entries of a stream and lets it begin after base. Durable on return.
func (l *Log) Reset(s StreamID, base uint64) error {
	if err := l.control(kindReset, s, func(uint64) (uint64, uint64) { return base, base }); err != nil {
		return err
	}
	return l.releaseTruncated()
}

// Value is a small value under a key, beside a stream.
type Value struct {
	Key string
	Val []byte
}

// SetValue stores a value, durably.
func (l *Log) SetValue(s StreamID, key string, val []byte) error {
	return l.SetValues(s, Value{key, val})
}

// SetValues stores values, durably: after a crash all of them are there or none.
func (l *Log) SetValues(s StreamID, vals ...Value) error {
	b, err := l.join(func(b *batch) error {
		for _, v := range vals {
			b.buf = appendValue(b.buf, s, v.Key, v.Val)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return l.await(b)
}

// Value returns what SetValue stored.
func (l *Log) Value(s StreamID, key string) ([]byte, bool) {
	l.stMu.RLock()
	defer l.stMu.RUnlock()
	if x := l.st.streams[s]; x != nil {
		v, ok := x.values[key]
		return slices.Clone(v), ok
	}
	return nil, false
}

// Base returns the index before the first live entry; 0 for a new stream.
func (l *Log) Base(s StreamID) uint64 {
	l.stMu.RLock()
	defer l.stMu.RUnlock()
	if x := l.st.streams[s]; x != nil {
		return x.base
	}
	return 0
}

// Last returns the index of the last durable entry; Base if there is none.
func (l *Log) Last(s StreamID) uint64 {
	l.stMu.RLock()
	defer l.stMu.RUnlock()
	if x := l.st.streams[s]; x != nil {
		return x.last
	}
	return 0
}

// Batch returns the number of the last durable batch. It grows with each, over restarts too, so
// that a log in which it is less than it was has lost its end.
func (l *Log) Batch() uint64 {
	l.stMu.RLock()
	defer l.stMu.RUnlock()
	return l.number
}

// beginWriting measures from when the log was opened: the machine's clock may be set meanwhile, by
// an hour, and that is no disk that hangs.
func (l *Log) beginWriting() { l.writing.Store(int64(max(1, time.Since(l.opened)))) }

// noteProgress restarts the measurement of Writing after an fsync. A new segment requires seven of them in a row, and
// a disk that completes each is slow, but does not hang.
func (l *Log) noteProgress() {
	if l.writing.Load() != 0 {
		l.beginWriting()
	}
}

// Writing returns how long the current step of a write or of the removal of a segment has lasted, or 0 if there is
// none. All writers wait for that step, so a disk that hangs shows here first.
func (l *Log) Writing() time.Duration {
	began := l.writing.Load()
	if began == 0 {
		return 0
	}
	return max(1, time.Since(l.opened)-time.Duration(began))
}

// Stats returns the log's figures. It waits for no writer.
func (l *Log) Stats() Stats {
	l.statsMu.Lock()
	defer l.statsMu.Unlock()
	return l.stats
}

// ClosedBytes returns the size of all segments except the one that is being written. Truncating every stream would
// free at least that much disk space.
func (l *Log) ClosedBytes() (bytes int64) {
	l.statsMu.Lock()
	defer l.statsMu.Unlock()
	return l.closedBytes
}

// countSegments updates the statistics after a segment has been created or deleted.
func (l *Log) countSegments() {
	l.statsMu.Lock()
	defer l.statsMu.Unlock()
	l.stats.Segments = int(l.seq - l.oldest + 1)
	l.closedBytes = 0
	for _, bytes := range l.closedSizes {
		l.closedBytes += bytes
	}
}

// Close waits for the batch in flight, releases unused disk space and closes the files. It is idempotent.
func (l *Log) Close() error {
	l.mu.Lock()
	if l.mu.closed {
		l.mu.Unlock()
		return nil
	}
	l.mu.closed = true
	begun := l.mu.next
	l.mu.Unlock()
	errs := []error{l.await(begun)}
	l.write <- struct{}{}
	defer l.unlock()
	errs = append(errs, l.shrinkLocked())
	if l.f != nil {
		errs = append(errs, l.f.Close())
		l.f = nil
	}
	return errors.Join(append(errs, l.replaceAnchor(nil), l.lock.Close())...)
}

// shrinkLocked releases the space of discarded entries and the preallocated space, unless the log has failed or
// been removed.
func (l *Log) shrinkLocked() error {
	l.mu.Lock()
	failed := l.mu.failed
	l.mu.Unlock()
	if failed != nil {
		return nil
	}

	// Segments are deleted by their paths, which may now lead to the files of another log.
	if l.CheckInPlace() != nil {
		return nil
	}

	// A log that has only been opened keeps its discarded entries, because a Salvage may need them.
	if l.truncated {
		if err := l.releaseLocked(l.policyAtClose()); err != nil {
			return err
		}
	}
	return errors.Join(l.f.Truncate(l.off), l.f.Sync())
}
