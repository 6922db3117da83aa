package shard

// hashes finds the number of a series by two hashes of its key. It is a table with open addressing and
// linear probing. Unlike a map of series it has no pointers for the collector to follow, and a write
// finds a known series with one look into memory.
type hashes struct {
	slots []hashSlot
	used  int
}

// hashSlot is one series; no is 0 where there is none.
type hashSlot struct {
	hash  uint64 // model.HashKey
	print uint32 // with a secret seed, so that nobody can make keys that crowd in one place
	no    uint32
}

// home is where the search for a print begins.
func (t *hashes) home(print uint32) int { return int(uint64(print) * uint64(len(t.slots)) >> 32) }

func (t *hashes) after(i int) int {
	if i++; i == len(t.slots) {
		return 0
	}
	return i
}

// find returns the first number with both hashes that is accepts, which may be nil; 0 if there is none.
func (t *hashes) find(hash uint64, print uint32, is func(no uint32) bool) uint32 {
	if t.used == 0 {
		return 0
	}
	for i := t.home(print); ; i = t.after(i) {
		if s := &t.slots[i]; s.no == 0 || s.hash == hash && s.print == print && (is == nil || is(s.no)) {
			return s.no
		}
	}
}

// findAll gives items their numbers. The first loop has no branch that depends on what it loads, so
// the processor waits for the memory of many items at once.
func (t *hashes) findAll(items []Item) {
	if t.used > 0 {
		for i := range items {
			items[i].no = t.slots[t.home(items[i].print)].no
		}
	}
	for i := range items {
		items[i].no = t.find(items[i].Hash, items[i].print, nil)
	}
}

func (t *hashes) add(s hashSlot) {
	if t.used++; 4*t.used > 3*len(t.slots) {
		t.resize(2 * t.used)
	}
	t.place(s)
}

// slotList gathers the series of a new table, in pieces so that none is copied as it grows.
type slotList [][]hashSlot

func (l *slotList) add(s hashSlot) {
	const piece = 1024
	if n := len(*l); n == 0 || len((*l)[n-1]) == piece {
		*l = append(*l, make([]hashSlot, 0, piece))
	}
	last := &(*l)[len(*l)-1]
	*last = append(*last, s)
}

// table makes it at its final size. In so short a loop the processor waits for many slots at once.
func (l slotList) table() (t hashes) {
	for _, piece := range l {
		t.used += len(piece)
	}
	t.resize(t.used * 8 / 5)
	for _, piece := range l {
		for _, s := range piece {
			t.place(s)
		}
	}
	return t
}

func (t *hashes) place(s hashSlot) {
	i := t.home(s.print)
	for t.slots[i].no != 0 {
		i = t.after(i)
	}
	t.slots[i] = s
}

func (t *hashes) resize(slots int) {
	old := t.slots
	t.slots = make([]hashSlot, slots+8)
	// Fresh memory that is read before it is written faults twice, and the second time stops all cores.
	clear(t.slots)
	for _, s := range old {
		if s.no != 0 {
			t.place(s)
		}
	}
}

// remove takes out a series that is there. Those behind it move up, so that no search ends at its gap.
func (t *hashes) remove(print, no uint32) {
	gap := t.home(print)
	for t.slots[gap].no != no {
		gap = t.after(gap)
	}
	n := len(t.slots)
	for i := t.after(gap); t.slots[i].no != 0; i = t.after(i) {
		if (i-t.home(t.slots[i].print)+n)%n >= (i-gap+n)%n {
			t.slots[gap], gap = t.slots[i], i
		}
	}
	t.slots[gap] = hashSlot{}
	if t.used--; 6*t.used+64 < n {
		t.resize(2 * t.used)
	}
}
