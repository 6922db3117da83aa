package serieshash

import (
	"iter"
	"unsafe"

	"github.com/strandline-db/strandline/shard/internal/prefetch"
)

// Table is a hash table of series. The zero value is empty and ready for use.
type Table struct {
	slots []slot
	used  int
}

// slot holds one series. The fingerprint is split to avoid padding.
type slot struct {
	high, low uint32
	no        uint32 // 0 marks an empty slot
}

func newSlot(fingerprint uint64, no uint32) slot {
	return slot{high: uint32(fingerprint >> 32), low: uint32(fingerprint), no: no}
}

// Build returns a table of n series, given their fingerprints and numbers. It has the capacity for some more.
func Build(n int, series iter.Seq2[uint64, uint32]) (t Table) {
	t.resize(n * 8 / 5)
	t.used = n

	// Each series is placed some time after its slot has been prefetched.
	var waiting [16]slot
	i := 0
	for fingerprint, no := range series {
		if waiting[i].no != 0 {
			t.place(waiting[i])
		}
		waiting[i] = newSlot(fingerprint, no)
		t.Prefetch(fingerprint)
		i = (i + 1) % len(waiting)
	}

	t.placeAll(waiting[:])
	return t
}

// home returns the position at which probing starts.
func (t *Table) home(s slot) int { return int(uint64(s.high) * uint64(len(t.slots)) >> 32) }

func (t *Table) next(i int) int {
	if i++; i == len(t.slots) {
		return 0
	}
	return i
}

// Find returns the first number that has the fingerprint and that match accepts, or 0. match may be nil.
func (t *Table) Find(fingerprint uint64, match func(no uint32) bool) uint32 {
	if t.used == 0 {
		return 0
	}

	want := newSlot(fingerprint, 0)
	for i := t.home(want); ; i = t.next(i) {
		s := &t.slots[i]
		equal := s.low == want.low && s.high == want.high
		if s.no == 0 || equal && (match == nil || match(s.no)) {
			return s.no
		}
	}
}

// Len returns the number of series.
func (t *Table) Len() int { return t.used }

// Bytes returns the memory usage.
func (t *Table) Bytes() int64 { return int64(len(t.slots)) * int64(unsafe.Sizeof(slot{})) }

// Prefetch starts loading the slots that Find usually reads into the CPU cache. The table must not be empty.
func (t *Table) Prefetch(fingerprint uint64) {
	const usualSlots = 3
	prefetch.Memory(unsafe.Pointer(&t.slots[t.home(newSlot(fingerprint, 0))]), usualSlots*unsafe.Sizeof(slot{}))
}

// Add adds a series whose number is not in the table.
func (t *Table) Add(fingerprint uint64, no uint32) {
	t.used++
	if 4*t.used > 3*len(t.slots) {
		t.resize(2 * t.used)
	}
	t.place(newSlot(fingerprint, no))
}

func (t *Table) place(s slot) {
	i := t.home(s)
	for t.slots[i].no != 0 {
		i = t.next(i)
	}
	t.slots[i] = s
}

func (t *Table) resize(slots int) {
	old := t.slots
	t.slots = make([]slot, slots+8)
	// New memory that is read before it is written causes two page faults, and the second interrupts all cores.
	clear(t.slots)
	t.placeAll(old)
}

// placeAll places the slots that are not empty.
func (t *Table) placeAll(slots []slot) {
	for _, s := range slots {
		if s.no != 0 {
			t.place(s)
		}
	}
}

// Remove removes a series, which must exist. Later ones move into the gap, so that probing does not stop there.
func (t *Table) Remove(fingerprint uint64, no uint32) {
	gap := t.home(newSlot(fingerprint, no))
	for t.slots[gap].no != no {
		gap = t.next(gap)
	}

	n := len(t.slots)
	for i := t.next(gap); t.slots[i].no != 0; i = t.next(i) {
		if (i-t.home(t.slots[i])+n)%n >= (i-gap+n)%n {
			t.slots[gap], gap = t.slots[i], i
		}
	}
	t.slots[gap] = slot{}

	t.used--
	if 6*t.used+64 < n {
		t.resize(2 * t.used)
	}
}
