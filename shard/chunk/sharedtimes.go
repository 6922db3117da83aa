package chunk

import (
	"bytes"
	"encoding/binary"
)

const (
	// sharedCapacity is the number of timestamps at which a SharedTimes starts over. They fit in the CPU
	// cache. Copying timestamps from main memory takes longer than decoding them.
	sharedCapacity = 1 << 11
	// minSharedBytes is the size of the smallest column that is worth sharing. Smaller ones have no
	// jitter or few samples, and are decoded as fast as they are copied.
	minSharedBytes = 24
)

// SharedTimes remembers recently decoded timestamp columns. All series of a scrape target have the same
// timestamps, so a Decoder that has one decodes them only once for adjacent series. The zero value is ready
// for use.
type SharedTimes struct {
	columns map[uint64]sharedColumn // by the first 8 bytes of a chunk, which cover its count and start
	encoded []byte
	decoded []int64
}

// sharedColumn has the offsets of a column in SharedTimes.encoded and decoded.
type sharedColumn struct{ from, to, first, end int32 }

// find returns the timestamps of a chunk and the size of their encoding, or nil.
func (s *SharedTimes) find(chunk []byte) (ts []int64, size int) {
	if s == nil || len(chunk) < minSharedBytes {
		return nil, 0
	}
	c, ok := s.columns[binary.LittleEndian.Uint64(chunk)]
	if !ok || !bytes.HasPrefix(chunk, s.encoded[c.from:c.to]) {
		return nil, 0
	}
	return s.decoded[c.first:c.end], int(c.to - c.from)
}

// add remembers the timestamps that were decoded from the start of a chunk.
func (s *SharedTimes) add(encoded []byte, ts []int64) {
	if s == nil || len(encoded) < minSharedBytes {
		return
	}
	if s.columns == nil {
		s.columns = map[uint64]sharedColumn{}
	}
	if len(s.decoded)+len(ts) > sharedCapacity || len(s.encoded) > 8*sharedCapacity {
		clear(s.columns)
		s.encoded = s.encoded[:0]
		s.decoded = s.decoded[:0]
	}

	c := sharedColumn{from: int32(len(s.encoded)), first: int32(len(s.decoded))}
	s.encoded = append(s.encoded, encoded...)
	s.decoded = append(s.decoded, ts...)
	c.to = int32(len(s.encoded))
	c.end = int32(len(s.decoded))
	s.columns[binary.LittleEndian.Uint64(encoded)] = c
}
