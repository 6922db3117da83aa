package serieskeys

import (
	"hash/maphash"
	"unsafe"
)

// labelSeed is secret, so that clients cannot cause collisions. All indexes share it, so that a label is hashed once.
var labelSeed = maphash.MakeSeed()

func hashLabel(label string) uint64 { return maphash.String(labelSeed, label) }

// borrow returns b as a string, which is valid while b does not change.
func borrow(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// labelIndex finds labels in an append-only list. It is a hash table with open addressing, which uses a
// quarter of the memory of a map.
type labelIndex struct {
	// The number of slots is a power of two. The bits of a slot below that are an index in the list plus one, or 0 if the
	// slot is empty. The other bits are from the hash, so that a search rarely reads the text of another label.
	slots []uint32
}

func (t *labelIndex) mask() uint32 { return uint32(len(t.slots) - 1) }

// find returns the index of a label in the list. hash must be the result of hashLabel.
func (t *labelIndex) find(list []string, label string, hash uint64) (_ uint32, known bool) {
	if len(list) == 0 {
		return 0, false
	}

	mask := t.mask()
	for i := uint32(hash); ; i++ {
		slot := t.slots[i&mask]
		if slot == 0 {
			return 0, false
		}
		if n := slot&mask - 1; (slot^uint32(hash))&^mask == 0 && list[n] == label {
			return n, true
		}
	}
}

// addLast indexes the label that was just appended to the list.
func (t *labelIndex) addLast(list []string, hash uint64) {
	last := len(list) - 1
	if 3*len(list) > 2*len(t.slots) {
		t.grow(list[:last])
	}
	t.place(last, hash)
}

func (t *labelIndex) grow(list []string) {
	t.slots = make([]uint32, max(16, 2*len(t.slots)))
	// New memory that is read before it is written causes two page faults.
	clear(t.slots)

	// The loop that places a batch is short enough for its cache misses to overlap.
	var hashes [64]uint64
	for from := 0; from < len(list); from += len(hashes) {
		batch := list[from:min(from+len(hashes), len(list))]
		for i, label := range batch {
			hashes[i] = hashLabel(label)
		}
		for i := range batch {
			t.place(from+i, hashes[i])
		}
	}
}

func (t *labelIndex) place(n int, hash uint64) {
	mask, i := t.mask(), uint32(hash)
	for t.slots[i&mask] != 0 {
		i++
	}
	t.slots[i&mask] = uint32(hash)&^mask | uint32(n+1)
}

func (t *labelIndex) bytes() int { return 4 * len(t.slots) }
