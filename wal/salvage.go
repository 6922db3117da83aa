package wal

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/wal/vfs"
)

// Salvage is what can be read of a closed log, whatever has happened to it. Batches behind damage
// are found by their magic: each carries its place and a checksum, so none is taken for another.
type Salvage struct {
	Damage []*CorruptionError // places of damage, in order; none: Open would take the log
	fs     vfs.FS
	dir    string
	seqs   []uint64
	at     map[StreamID]map[uint64]position // of entries, by index
	last   map[StreamID]uint64              // index that the log tells of
	base   map[StreamID]uint64              // see Base
}

// NewSalvage reads the log in dir and changes nothing.
func NewSalvage(fsys vfs.FS, dir string) (*Salvage, error) {
	s := &Salvage{fs: fsys, dir: dir, at: map[StreamID]map[uint64]position{}, last: map[StreamID]uint64{}, base: map[StreamID]uint64{}}
	names, err := fsys.List(dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		hex, _ := strings.CutSuffix(name, segmentSuffix)
		if seq, err := strconv.ParseUint(hex, 16, 64); err == nil && segmentName(seq) == name {
			s.seqs = append(s.seqs, seq)
		}
	}
	if err := Verify(fsys, dir, func(segment string, off int64, err error) {
		s.Damage = append(s.Damage, &CorruptionError{Path: segment, Offset: off, Err: err})
	}); err != nil {
		return nil, err
	}
	number, gaps := uint64(0), 0
	err = s.each(func(r *record, p position) error { s.absorb(r, p); return nil }, func(r *segmentReader, off int64, n uint64) {
		if number > 0 && n != number+1 && len(s.Damage) > 0 {
			gaps++
		}
		if number > 0 && n != number+1 && gaps > 1 { // the first is what Verify has found
			s.Damage = append(s.Damage, &CorruptionError{Path: r.path, Offset: off, Err: fmt.Errorf("batches %d to %d are missing", number+1, n-1)})
		}
		number = n
	})
	return s, err
}

// Last returns the last index of a stream that the log tells of; 0 if it does of none.
func (s *Salvage) Last(id StreamID) uint64 { return s.last[id] }

// Base is like Log.Base. Entries up to it may still be readable.
func (s *Salvage) Base(id StreamID) uint64 { return s.base[id] }

// First returns the index of the first entry of a stream that can be read; 0 if there is none.
func (s *Salvage) First(id StreamID) uint64 {
	first := uint64(0)
	for i := range s.at[id] {
		if first == 0 || i < first {
			first = i
		}
	}
	return first
}

// Beyond reports whether the last entry of a stream lies behind all damage: then the indexes of its
// entries tell which are missing.
func (s *Salvage) Beyond(id StreamID) bool {
	p, ok := s.at[id][s.last[id]]
	name := path.Join(s.dir, segmentName(p.seq))
	return ok && !slices.ContainsFunc(s.Damage, func(d *CorruptionError) bool {
		return name < d.Path || name == d.Path && int64(p.off) < d.Offset
	})
}

// Replay calls fn with every entry that can be read, each stream in order of index. There may be
// gaps: entries between them are lost, or were no longer needed.
func (s *Salvage) Replay(fn func(*Entry) error) error {
	return s.each(func(r *record, p position) error {
		e := &r.entry
		if q, ok := s.at[e.Stream][e.Index]; r.kind != kindEntry || !ok || q != p {
			return nil
		}
		return fn(e)
	}, func(*segmentReader, int64, uint64) {})
}

// absorb notes where entries lie. One that comes again, as those of a stream that was copied
// forward, counts where it was last.
func (s *Salvage) absorb(r *record, p position) {
	id, i := r.entry.Stream, r.entry.Index
	if s.at[id] == nil {
		s.at[id] = map[uint64]position{}
	}
	switch r.kind {
	case kindEntry:
		s.at[id][i] = p
		s.last[id] = i
	case kindFront:
		s.last[id] = max(s.last[id], i)
		s.base[id] = max(s.base[id], i)
	case kindReset:
		s.last[id] = i
		s.base[id] = i
	case kindBack:
		for k := range s.at[id] {
			if k >= i {
				delete(s.at[id], k)
			}
		}
		s.last[id] = min(s.last[id], i-1)
		s.base[id] = min(s.base[id], s.last[id])
	}
}

// each calls fn with the records of all whole batches, and batch before those of each.
func (s *Salvage) each(fn func(*record, position) error, batch func(r *segmentReader, off int64, number uint64)) error {
	l := &Log{fs: s.fs, dir: s.dir}
	for _, seq := range s.seqs {
		r, err := l.headless(seq)
		if err != nil {
			return err
		}
		r.off = segmentHeader
		if err := errors.Join(r.eachWhole(fn, batch), r.f.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (r *segmentReader) eachWhole(fn func(*record, position) error, batch func(*segmentReader, int64, uint64)) error {
	for {
		body, number, off, err := r.next()
		if errors.Is(err, errNoBatch) {
			next, err := r.findBatch(0)
			if err != nil || next < 0 {
				return err
			}
			r.off = next
			continue
		}
		if err != nil {
			return err
		}
		batch(r, off, number)
		if err := eachRecord(body, func(rec *record) error {
			return fn(rec, position{seq: r.seq, off: uint32(off)})
		}); err != nil {
			return err
		}
	}
}

// QuarantineAll takes all files of a closed log out of it: another Open begins a new one.
func QuarantineAll(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !strings.HasSuffix(name, segmentSuffix) && name != newestName && name != doubtName {
			continue
		}
		to, err := vfs.FreeName(fsys, path.Join(dir, name+quarantineSuffix))
		if err != nil {
			return err
		}
		if err := fsys.Rename(path.Join(dir, name), to); err != nil {
			return err
		}
	}
	return fsys.SyncDir(dir)
}
