package wal

import (
	"errors"
	"fmt"
	"io/fs"
)

// Range is the entries of a stream from First to Last, inclusive.
type Range struct {
	Stream      StreamID
	First, Last uint64
}

// rangeCursor is the unread part of a Range.
type rangeCursor struct {
	Range
	stream stream   // as of the start of the read
	at     position // of the entry First
}

// seek locates the next entry, and reports whether there is one.
func (c *rangeCursor) seek() (ok bool) {
	c.at, ok = c.stream.locate(c.First)
	return ok && c.First <= c.Last
}

// ReadRanges calls fn with the entries of the ranges, which must belong to different streams. It reads
// each batch once, and passes each stream's entries in index order without gaps. It skips a range whose
// first entry is not live, and ends a range early at the end of its stream.
//
// Unlike Replay, it does not wait for writers and can run while streams are truncated. It then returns
// ErrNotFound if an entry that it needs has been discarded and its segment deleted. An entry's Data is valid only during the call.
func (l *Log) ReadRanges(ranges []Range, fn func(*Entry) error) (err error) {
	cursors := map[StreamID]*rangeCursor{}
	l.stMu.RLock()
	for _, r := range ranges {
		if s := l.st.streams[r.Stream]; s != nil {
			if c := (&rangeCursor{Range: r, stream: *s}); c.seek() {
				cursors[r.Stream] = c
			}
		}
	}
	l.stMu.RUnlock()
	for len(cursors) > 0 && err == nil {
		err = l.readRangesIn(earliest(cursors).seq, cursors, fn)
	}
	return err
}

// earliest returns the first batch that a cursor needs, or the zero position if there is no cursor.
func earliest(cursors map[StreamID]*rangeCursor) (p position) {
	for _, c := range cursors {
		if p.off == 0 || c.at.seq < p.seq || c.at.seq == p.seq && c.at.off < p.off {
			p = c.at
		}
	}
	return p
}

// followCopies moves the cursors in a deleted segment to the entries that have been copied forward. It reports whether
// each of them has such a copy.
func (l *Log) followCopies(seq uint64, cursors map[StreamID]*rangeCursor) bool {
	l.stMu.RLock()
	defer l.stMu.RUnlock()
	for id, c := range cursors {
		if c.at.seq != seq {
			continue
		}

		c.stream = *l.st.streams[id]
		if !c.seek() || c.at.seq == seq {
			return false
		}
	}
	return true
}

// readRangesIn advances the cursors past one segment, and removes those that reach their end.
func (l *Log) readRangesIn(seq uint64, cursors map[StreamID]*rangeCursor, fn func(*Entry) error) (err error) {
	r, err := openSegment(l.fs, l.dir, seq, nil)
	if errors.Is(err, fs.ErrNotExist) {
		if l.followCopies(seq, cursors) {
			return nil
		}
		return fmt.Errorf("%w: %w", ErrNotFound, err)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.f.Close()) }()
	for p := earliest(cursors); len(cursors) > 0 && p.seq == seq; p = earliest(cursors) {
		r.off = int64(p.off)
		body, _, off, err := r.next()
		if err != nil {
			return &CorruptionError{Path: r.path, Offset: off, Err: err}
		}
		found := false
		err = eachRecord(body, func(rec *record) error {
			c := cursors[rec.entry.Stream]
			if c == nil || !c.at.isOf(rec, seq, off) {
				return nil
			}
			found = true
			c.First++
			if !c.seek() {
				delete(cursors, c.Stream)
			}
			return fn(&rec.entry)
		})
		if err != nil {
			return err
		}
		if !found {
			return &CorruptionError{Path: r.path, Offset: off, Err: errRecord}
		}
	}
	return nil
}
