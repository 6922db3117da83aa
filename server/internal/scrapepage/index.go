package scrapepage

import (
	"bytes"
	"hash/maphash"
)

// minIndexSlots is the size of an empty seriesIndex.
const minIndexSlots = 64

// seriesIndex finds series by their keys. It is a hash table with linear probing, which needs half the memory of a map.
type seriesIndex struct {
	seed    maphash.Seed // so that a target cannot construct collisions
	slots   []*series    // at most three quarters are used
	len     int
	scratch []byte
}

func newSeriesIndex() seriesIndex {
	return seriesIndex{seed: maphash.MakeSeed(), slots: make([]*series, minIndexSlots)}
}

func (x *seriesIndex) hash(key []byte) uint32 { return uint32(maphash.Bytes(x.seed, key)) }

// home returns the slot at which the search for a hash starts.
func (x *seriesIndex) home(hash uint32) int { return int(uint64(hash) * uint64(len(x.slots)) >> 32) }

func (x *seriesIndex) after(slot int) int {
	if slot+1 == len(x.slots) {
		return 0
	}
	return slot + 1
}

// find returns the series with a key and its hash, or nil.
func (x *seriesIndex) find(key []byte, hash uint32) *series {
	for slot := x.home(hash); x.slots[slot] != nil; slot = x.after(slot) {
		s := x.slots[slot]
		if s.hash != hash {
			continue
		}
		x.scratch = s.appendKey(x.scratch[:0])
		if bytes.Equal(x.scratch, key) {
			return s
		}
	}
	return nil
}

// add adds a series whose hash is set, and whose key is new.
func (x *seriesIndex) add(s *series) {
	x.len++
	if x.len > len(x.slots)/4*3 {
		x.resize()
	}
	x.slots[x.slotOf(s.hash, nil)] = s
}

// slotOf returns the slot of a series with a hash, or the first empty one for that hash if the series is nil.
func (x *seriesIndex) slotOf(hash uint32, s *series) int {
	slot := x.home(hash)
	for x.slots[slot] != s {
		slot = x.after(slot)
	}
	return slot
}

// replace replaces a series with one that has the same key and hash.
func (x *seriesIndex) replace(old, s *series) { x.slots[x.slotOf(old.hash, old)] = s }

// remove removes a series of the index.
func (x *seriesIndex) remove(s *series) {
	slot := x.slotOf(s.hash, s)
	x.slots[slot] = nil
	for slot = x.after(slot); x.slots[slot] != nil; slot = x.after(slot) { // close the gap
		moved := x.slots[slot]
		x.slots[slot] = nil
		x.slots[x.slotOf(moved.hash, nil)] = moved
	}
	x.len--
	if x.len < len(x.slots)/8 && len(x.slots) > minIndexSlots {
		x.resize()
	}
}

// resize leaves half of the slots empty.
func (x *seriesIndex) resize() {
	old := x.slots
	x.slots = make([]*series, max(minIndexSlots, 2*x.len))
	for _, s := range old {
		if s != nil {
			x.slots[x.slotOf(s.hash, nil)] = s
		}
	}
}
