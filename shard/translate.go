package shard

import (
	"encoding/binary"

	"github.com/strandline-db/strandline/shard/model"
)

// Translate replaces the labels of active series in a write operation with their numbers, as Encode would
// have done. All series keep their positions. It does not modify op, and returns op itself if that is not
// a valid write or there is nothing to replace.
//
// Both operations have the same result unless a series is evicted before they are applied; see Evicts.
// Its number is then rejected, because numbers are never reused.
func (s *Shard) Translate(op []byte) []byte {
	r := newReader(op)
	if kind, _ := r.Byte(), r.Uvarint(); kind != opWrite {
		return op
	}
	var items []Item // Series is the offset in op at which the series begins
	var ends []int   // the offsets at which their labels end
	for n := r.count(2); n > 0 && !r.Bad; n-- {
		if from := len(op) - len(r.B); r.Uvarint() == 0 {
			if items == nil {
				guess := min(n, len(r.B)/64) // most of the series may have numbers already
				items, ends = make([]Item, 0, guess), make([]int, 0, guess)
			}
			key := r.Bytes()
			items, ends = append(items, Item{Series: from, Hash: model.HashKey(key), Key: key}), append(ends, len(op)-len(r.B))
		}
		r.passSamples()
	}
	if r.Bad || items == nil {
		return op
	}
	s.head.number(items)
	size, known := len(op), false
	for i, it := range items {
		if it.no != 0 {
			size, known = size-(ends[i]-it.Series)+binary.MaxVarintLen32, true
		}
	}
	if !known {
		return op
	}
	out, copied := make([]byte, 0, size), 0
	for i, it := range items {
		if it.no != 0 {
			out, copied = binary.AppendUvarint(append(out, op[copied:it.Series]...), uint64(it.no)), ends[i]
		}
	}
	return append(out, op[copied:]...)
}

// Evicts reports whether an operation removes series numbers. Only a split also does, but it rejects
// the labels of those series too.
func Evicts(op []byte) bool { return len(op) > 0 && op[0] == opDrop }
