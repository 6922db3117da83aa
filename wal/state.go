package wal

import (
	"maps"
	"slices"
)

// position locates the record of an entry. It has a checksum of its own, so that the record can be read and verified without
// the rest of its batch.
type position struct {
	seq    uint64 // of the segment
	off    uint32 // of the batch in the segment
	record uint32 // offset in the body of the batch
	size   uint32 // upper bound for the size of the record
	crc    uint32 // of the record
}

// isOf reports whether p is the position of a record in the batch at (seq, off).
func (p position) isOf(r *record, seq uint64, off int64) bool {
	return p.seq == seq && int64(p.off) == off && p.record == r.offset
}

// stream is what the log knows of one stream.
type stream struct {
	base, last uint64     // live entries are base+1 .. last
	at         []position // of the entries up to last, without gaps
	values     map[string][]byte
}

// state is the durable state of all streams. It changes only by absorb, both on
// start-up and after a batch has been synced.
type state struct {
	streams map[StreamID]*stream
}

func newState() *state { return &state{streams: map[StreamID]*stream{}} }

func (st *state) stream(id StreamID) *stream {
	s := st.streams[id]
	if s == nil {
		s = &stream{values: map[string][]byte{}}
		st.streams[id] = s
	}
	return s
}

// absorb applies one record of the batch at (seq, off).
func (st *state) absorb(r *record, seq uint64, off int64) error {
	s := st.stream(r.entry.Stream)
	i := r.entry.Index
	switch r.kind {
	case kindEntry:
		if i != s.last+1 {
			// On start-up the entries up to here may have lain in segments that are gone.
			// Then a later record says that they were dead; missing checks that.
			if len(s.at) > 0 {
				return ErrOrder
			}
		}
		s.last = i
		s.at = append(s.at, position{seq: seq, off: uint32(off), record: r.offset, size: uint32(r.entry.size()), crc: r.checksum()})
	case kindFront:
		if s.base = max(s.base, i); s.base > s.last {
			s.last = s.base // the entries between lay in segments that are gone
		}
		s.trim()
	case kindBack:
		cut := s.last - min(s.last, i-1)
		s.last -= cut
		s.base = min(s.base, s.last) // lower only where the entries between lay in segments that are gone
		kept := uint64(len(s.at)) - min(cut, uint64(len(s.at)))
		s.at = slices.Clone(s.at[:kept]) // a reader may hold the old one
	case kindReset:
		s.base = i
		s.last = i
		s.at = nil
	case kindValue:
		s.values[string(r.key)] = slices.Clone(r.entry.Data)
	}
	return nil
}

// trim forgets the positions of the entries up to the base.
func (s *stream) trim() {
	if live := s.last - s.base; live < uint64(len(s.at)) {
		s.at = slices.Clone(s.at[uint64(len(s.at))-live:])
	}
}

// missingUpTo returns the index before the first entry that has a position. It is above the base if live entries were in
// segments that no longer exist.
func (s *stream) missingUpTo() uint64 { return s.last - uint64(len(s.at)) }

// liveBytes returns an upper bound for the size of the live entries. It stops counting once that exceeds limit.
func (s *stream) liveBytes(limit int64) (bytes int64) {
	for _, p := range s.at {
		bytes += int64(p.size)
		if bytes > limit {
			break
		}
	}
	return bytes
}

// missing returns a stream of which live entries lie in no segment that is there.
func (st *state) missing() (id StreamID, found bool) {
	for _, id := range st.ids() {
		s := st.streams[id]
		if s.missingUpTo() > s.base {
			return id, true
		}
	}
	return 0, false
}

// locate returns the position of the live entry at index.
func (s *stream) locate(index uint64) (position, bool) {
	if index <= s.base || index > s.last {
		return position{}, false
	}
	return s.at[index-s.missingUpTo()-1], true
}

// ids returns the streams in order.
func (st *state) ids() []StreamID {
	return slices.Sorted(maps.Keys(st.streams))
}

// oldest returns the number of the oldest segment that holds a live entry.
func (st *state) oldest() (uint64, bool) {
	seq, found := uint64(0), false
	for _, s := range st.streams {
		if len(s.at) > 0 && (!found || s.at[0].seq < seq) {
			seq, found = s.at[0].seq, true
		}
	}
	return seq, found
}

// opening returns the records that begin a segment: they set up every stream, so
// that no older segment is needed for anything but its live entries.
func (st *state) opening(dst []byte) []byte {
	for _, id := range st.ids() {
		s := st.streams[id]
		if len(s.at) == 0 {
			dst = appendControl(dst, kindReset, id, s.last)
		} else {
			dst = appendControl(dst, kindFront, id, s.base)
		}
		for _, k := range slices.Sorted(maps.Keys(s.values)) {
			dst = appendValue(dst, id, k, s.values[k])
		}
	}
	return dst
}
