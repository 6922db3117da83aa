package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/strandline-db/strandline/wal/vfs"
)

// Get returns the live entry at index, its Data freshly allocated; ErrNotFound if
// there is none. It waits for no writer. It reads and verifies only the record of the entry.
func (l *Log) Get(s StreamID, index uint64) (Entry, error) {
	for {
		l.stMu.RLock()
		x := l.st.streams[s]
		var c stream
		if x != nil {
			c = *x
		}
		l.stMu.RUnlock()
		e, err := l.get(&c, s, index)
		if !errors.Is(err, fs.ErrNotExist) {
			return e, err
		}
		// The segment may have been dropped meanwhile, its entries truncated or copied.
		l.stMu.RLock()
		was, _ := c.locate(index)
		is, live := l.st.streams[s].locate(index)
		l.stMu.RUnlock()
		if live && is == was {
			return e, &CorruptionError{Path: path.Join(l.dir, segmentName(is.seq)), Err: err}
		}
	}
}

func (l *Log) get(s *stream, id StreamID, index uint64) (out Entry, err error) {
	p, ok := s.locate(index)
	if !ok {
		return out, fmt.Errorf("%w: stream %d contains entries %d to %d, but entry %d was requested", ErrNotFound, id, s.base+1, s.last, index)
	}

	name := path.Join(l.dir, segmentName(p.seq))
	f, err := l.fs.Open(name)
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	buf := make([]byte, p.size)
	err = readFull(f, buf, int64(p.off)+batchHeader+int64(p.record))

	var rec record
	if err == nil && (rec.decode(buf) != nil || rec.checksum() != p.crc) {
		err = errChecksum
	}
	if err != nil {
		return out, &CorruptionError{Path: name, Offset: int64(p.off), Err: err}
	}
	return rec.entry, nil
}

// Replay calls fn with every live entry from from(stream) on, each stream in order
// of index, in one pass over the log. Memory stays at one batch. What is appended
// meanwhile is left out. Nothing may be cut meanwhile.
func (l *Log) Replay(from func(StreamID) uint64, fn func(*Entry) error) error {
	first, last, end := l.span(from)
	var buf []byte
	for seq := first; seq <= last; seq++ {
		upTo := int64(-1)
		if seq == last {
			upTo = end
		}
		var err error
		if buf, err = l.replaySegment(seq, upTo, buf, from, fn); err != nil {
			return err
		}
	}
	return nil
}

// span returns the segments that have the entries from from(stream) on, and where the last ends now.
func (l *Log) span(from func(StreamID) uint64) (first, last uint64, end int64) {
	l.write <- struct{}{}
	defer l.unlock()
	first = l.seq + 1
	for id, s := range l.st.streams {
		if p, ok := s.locate(max(from(id), s.base+1)); ok {
			first = min(first, p.seq)
		}
	}
	return first, l.seq, l.off
}

// replaySegment replays a segment up to an offset; all of it if that is negative.
func (l *Log) replaySegment(seq uint64, upTo int64, buf []byte, from func(StreamID) uint64, fn func(*Entry) error) (_ []byte, err error) {
	r, err := openSegment(l.fs, l.dir, seq, buf)
	if err != nil {
		return buf, err
	}
	defer func() { err = errors.Join(err, r.f.Close()) }()
	for r.off != upTo {
		body, _, off, err := r.next()
		if errors.Is(err, errNoBatch) && upTo < 0 {
			break
		}
		if err != nil {
			return r.buf, &CorruptionError{Path: r.path, Offset: off, Err: err}
		}
		if err := eachRecord(body, func(rec *record) error {
			e := &rec.entry
			if rec.kind != kindEntry || e.Index < from(e.Stream) {
				return nil
			}
			// A record is live if the state has its position.
			l.stMu.RLock()
			p, ok := l.st.streams[e.Stream].locate(e.Index)
			l.stMu.RUnlock()
			if !ok || !p.isOf(rec, seq, off) {
				return nil
			}
			return fn(e)
		}); err != nil {
			return r.buf, err
		}
	}
	return r.buf, nil
}

// Dump writes what is in a closed log, a line a batch; with verbose also a line a record.
func Dump(fsys vfs.FS, dir string, w io.Writer, verbose bool) error {
	seqs, err := listSegments(fsys, dir)
	if err != nil {
		return err
	}
	for _, seq := range seqs {
		if err := dumpSegment(fsys, dir, seq, w, verbose); err != nil {
			return err
		}
	}
	return nil
}

func dumpSegment(fsys vfs.FS, dir string, seq uint64, w io.Writer, verbose bool) (err error) {
	r, err := openSegment(fsys, dir, seq, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.f.Close()) }()
	if _, err := fmt.Fprintf(w, "segment %016x, %d bytes\n", seq, r.size); err != nil {
		return err
	}
	for {
		body, number, off, err := r.next()
		if errors.Is(err, errNoBatch) {
			_, err = fmt.Fprintf(w, "  end at %d\n", off)
			return err
		}
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(w, "  batch %d at %d, %d bytes\n", number, off, len(body)); err != nil {
			return err
		}
		if !verbose {
			continue
		}
		names := [...]string{kindEntry: "entry", kindFront: "front", kindBack: "back", kindReset: "reset", kindValue: "value"}
		if err := eachRecord(body, func(rec *record) error {
			_, err := fmt.Fprintf(w, "    %-5s stream %d index %d term %d type %d %q %d bytes\n", names[rec.kind],
				rec.entry.Stream, rec.entry.Index, rec.entry.Term, rec.entry.Type, rec.key, len(rec.entry.Data))
			return err
		}); err != nil {
			return err
		}
	}
}
