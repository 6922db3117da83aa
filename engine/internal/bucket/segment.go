package bucket

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/strandline-db/strandline/shard/header"
)

// Segment is the header of an object that holds committed log entries.
type Segment struct {
	Key    Key    `json:"key"`
	Format Format `json:"format"`
	Node   string `json:"node,omitempty"` // the cluster node that uploaded it
	Host   string `json:"host,omitempty"` // the host name of the uploader
	// Meta is the revision of a Meta with every change of the records before the sections' Until. It is 0 if
	// the writer does not guarantee that.
	Meta     uint64    `json:"meta,omitempty"`
	Sections []Section `json:"sections"` // at most one per shard, in order of shards
}

// ClockTolerance, in milliseconds, is how far a time can precede an earlier one before the clock counts as set back.
const ClockTolerance = 2000

// Range is a range of times in Unix milliseconds, including both ends.
type Range struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// Contains reports whether t is in the range.
func (r Range) Contains(t int64) bool { return r.From <= t && t <= r.To }

// Timing describes how precise the times of a section's entries are. In the zero value, they are exact.
type Timing struct {
	// Spread is the maximum number of milliseconds by which a write was requested after the time of its entry.
	Spread int64 `json:"spread,omitempty"`
	// Ambiguous are the times for which it is unknown whether they precede or follow one of the deletes.
	Ambiguous []Range `json:"ambiguous,omitempty"`
	// ClockChanged is set if the clock was set back since the previous section, so that the times are unusable.
	ClockChanged bool `json:"clockChanged,omitempty"`
}

// Add extends t to cover the entries of other.
func (t *Timing) Add(other Timing) {
	t.Spread, t.Ambiguous = max(t.Spread, other.Spread), append(t.Ambiguous, other.Ambiguous...)
	t.ClockChanged = t.ClockChanged || other.ClockChanged
}

// Section covers the log indexes First to Last of one shard. It stores only the entries that must be
// applied to the shard, so Raft's own entries leave holes. It is empty if First is Last+1.
type Section struct {
	Shard int    `json:"shard"`
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
	// LastSplit is that of the shard's partition before the entry First; see model.Layout.LastSplit. Only
	// the last entry of a section can be a split.
	LastSplit int `json:"lastSplit,omitempty"`
	// Until is a time, in Unix milliseconds, before which no entry above Last was acknowledged.
	Until int64 `json:"until"`
	Timing
	Size int64  `json:"size"`
	CRC  uint32 `json:"crc"`
	// Offset is the position of the section's Size bytes in the object. DecodeSegment sets it.
	Offset int64 `json:"-"`
}

// Entry is a log entry.
type Entry struct {
	Index uint64
	// Time is the earliest time at which the entry can have been acknowledged, in Unix milliseconds. It
	// decreases if the clock is set back.
	Time int64
	Data []byte // the payload for shard.Shard.Apply
}

// blockBytes is the size at which a block of entries is compressed.
const blockBytes = 128 << 10

// SectionWriter encodes the entries of a section. The zero value is empty.
type SectionWriter struct {
	blocks  [][]byte
	open    []byte // the uncompressed entries of the next block
	prev    Entry  // the last entry in open
	scratch []byte
}

// Add appends an entry, whose index must be above that of the previous one. It copies e.Data.
func (w *SectionWriter) Add(e Entry) {
	if need := len(w.open) + len(e.Data) + 3*binary.MaxVarintLen64; need > cap(w.open) {
		w.open = slices.Grow(w.open, need) // faster than append's growth
	}
	w.open = binary.AppendUvarint(w.open, e.Index-w.prev.Index)
	w.open = binary.AppendVarint(w.open, e.Time-w.prev.Time)
	w.open = append(binary.AppendUvarint(w.open, uint64(len(e.Data))), e.Data...)
	w.prev = Entry{Index: e.Index, Time: e.Time}
	if len(w.open) >= blockBytes {
		w.Blocks()
	}
}

// Blocks returns the encoded entries. The results of several writers can be concatenated in index order.
func (w *SectionWriter) Blocks() [][]byte {
	if len(w.open) > 0 {
		w.scratch = slices.Grow(w.scratch[:0], 4+s2.MaxEncodedLen(len(w.open)))
		n := len(s2.Encode(w.scratch[4:cap(w.scratch)], w.open))
		w.blocks = append(w.blocks, bytes.Clone(binary.LittleEndian.AppendUint32(w.scratch, uint32(n))[:4+n]))
		w.open, w.prev = w.open[:0], Entry{}
	}
	return w.blocks
}

// Encode returns the object, given the blocks of each section. It sets the sections' Size and CRC.
func (s *Segment) Encode(sections ...[][]byte) (_ []byte, err error) {
	parts := [][]byte{nil}
	for i, blocks := range sections {
		c := &s.Sections[i]
		c.Size, c.CRC, parts = 0, header.Checksum(blocks...), append(parts, blocks...)
		for _, b := range blocks {
			c.Size += int64(len(b))
		}
	}
	if parts[0], err = encodeHeader(s.Format.version(), s); err != nil {
		return nil, err
	}
	return bytes.Join(parts, nil), nil
}

// DecodeSegment decodes the header of the object that was read from key. b must contain at least the
// first HeaderBytes bytes of the object.
func DecodeSegment(key Key, b []byte) (*Segment, error) {
	s := &Segment{}
	size, err := decodeHeader(key, b, s, &s.Key)
	if err != nil {
		return nil, err
	}
	offset, previous := int64(size), -1
	for i := range s.Sections {
		c := &s.Sections[i]
		if s.Format.validate(c.Shard, c.LastSplit) != nil || c.Shard <= previous || c.First == 0 || c.First-1 > c.Last || c.Size < 0 || c.Size > MaxBytes-offset {
			return nil, corrupt(key, FrameBytes, fmt.Errorf("invalid section for shard %d", c.Shard))
		}
		c.Offset, offset, previous = offset, offset+c.Size, c.Shard
	}
	return s, nil
}

// Entries verifies b, which holds the c.Size bytes at c.Offset of the object, and calls fn for each entry
// in index order. It stops at the first error. An entry's Data is valid only during the call.
func (s *Segment) Entries(c Section, b []byte, fn func(Entry) error) (err error) {
	if int64(len(b)) != c.Size {
		return corrupt(s.Key, c.Offset, errTruncated)
	}
	if header.Checksum(b) != c.CRC {
		return corrupt(s.Key, c.Offset, errChecksum)
	}
	var block []byte
	for last := c.First - 1; len(b) > 0; {
		if len(b) < 4 || uint64(binary.LittleEndian.Uint32(b)) > uint64(len(b)-4) {
			return corrupt(s.Key, c.Offset, errTruncated)
		}
		end := 4 + int(binary.LittleEndian.Uint32(b))
		if block, err = decompress(block, b[4:end]); err != nil {
			return corrupt(s.Key, c.Offset, err)
		}
		b = b[end:]
		var e Entry
		for rest := block; len(rest) > 0; last = e.Index {
			var ok bool
			if rest, ok = e.next(rest); !ok || e.Index <= last || e.Index > c.Last {
				return corrupt(s.Key, c.Offset, errors.New("invalid log entry"))
			}
			if err := fn(e); err != nil {
				return err
			}
		}
	}
	return nil
}

// next replaces e with the entry that follows it at the start of b.
func (e *Entry) next(b []byte) (rest []byte, ok bool) {
	index, i := binary.Uvarint(b)
	if i <= 0 {
		return nil, false
	}
	time, j := binary.Varint(b[i:])
	if j <= 0 {
		return nil, false
	}
	size, k := binary.Uvarint(b[i+j:])
	if k <= 0 || size > uint64(len(b)-i-j-k) {
		return nil, false
	}
	b = b[i+j+k:]
	*e = Entry{Index: e.Index + index, Time: e.Time + time, Data: b[:size]}
	return b[size:], true
}
