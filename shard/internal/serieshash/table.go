package serieshash

import "unsafe"

// Table is a hash table of series. The zero value is empty and ready for use.
type Table struct {
	slots []Entry
	used  int
}

// Entry is one series.
type Entry struct {
	Hash   uint64 // model.HashKey of the key
	Seeded uint32 // a hash with a secret seed, which selects the slot so that clients cannot cause collisions
	No     uint32 // the series number; 0 marks an empty slot
}

// home returns the slot at which probing starts.
func (t *Table) home(seeded uint32) int { return int(uint64(seeded) * uint64(len(t.slots)) >> 32) }

func (t *Table) next(i int) int {
	if i++; i == len(t.slots) {
		return 0
	}
	return i
}

// Find returns the first number that has both hashes and that match accepts, or 0. match may be nil.
func (t *Table) Find(hash uint64, seeded uint32, match func(no uint32) bool) uint32 {
	if t.used == 0 {
		return 0
	}
	for i := t.home(seeded); ; i = t.next(i) {
		if s := &t.slots[i]; s.No == 0 || s.Hash == hash && s.Seeded == seeded && (match == nil || match(s.No)) {
			return s.No
		}
	}
}

// Len returns the number of entries.
func (t *Table) Len() int { return t.used }

// Bytes returns the memory usage.
func (t *Table) Bytes() int64 { return int64(len(t.slots)) * int64(unsafe.Sizeof(Entry{})) }

// Prefetch loads the first slot that Find reads into the CPU cache. The table must not be empty. The caller
// must store the result, or the compiler removes the load.
func (t *Table) Prefetch(seeded uint32) uint32 { return t.slots[t.home(seeded)].No }

// Add adds an entry whose number is not in the table.
func (t *Table) Add(s Entry) {
	if t.used++; 4*t.used > 3*len(t.slots) {
		t.resize(2 * t.used)
	}
	t.place(s)
}

// Builder collects the entries of a new table. It stores them in pages, so that growth copies nothing.
type Builder [][]Entry

// Add adds an entry.
func (l *Builder) Add(s Entry) {
	const page = 1024
	if n := len(*l); n == 0 || len((*l)[n-1]) == page {
		*l = append(*l, make([]Entry, 0, page))
	}
	last := &(*l)[len(*l)-1]
	*last = append(*last, s)
}

// Build allocates the table at its final size. Its loop is short enough for the cache misses to overlap.
func (l Builder) Build() (t Table) {
	for _, page := range l {
		t.used += len(page)
	}
	t.resize(t.used * 8 / 5)
	for _, page := range l {
		for _, s := range page {
			t.place(s)
		}
	}
	return t
}

func (t *Table) place(s Entry) {
	i := t.home(s.Seeded)
	for t.slots[i].No != 0 {
		i = t.next(i)
	}
	t.slots[i] = s
}

func (t *Table) resize(slots int) {
	old := t.slots
	t.slots = make([]Entry, slots+8)
	// New memory that is read before it is written causes two page faults, and the second interrupts all cores.
	clear(t.slots)
	for _, s := range old {
		if s.No != 0 {
			t.place(s)
		}
	}
}

// Remove removes an entry, which must exist. Later entries move into the gap, so that probing does not stop there.
func (t *Table) Remove(seeded, no uint32) {
	gap := t.home(seeded)
	for t.slots[gap].No != no {
		gap = t.next(gap)
	}
	n := len(t.slots)
	for i := t.next(gap); t.slots[i].No != 0; i = t.next(i) {
		if (i-t.home(t.slots[i].Seeded)+n)%n >= (i-gap+n)%n {
			t.slots[gap], gap = t.slots[i], i
		}
	}
	t.slots[gap] = Entry{}
	if t.used--; 6*t.used+64 < n {
		t.resize(2 * t.used)
	}
}
