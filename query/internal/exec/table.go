package exec

// table maps fingerprints to numbers. It is faster than a map, because a fingerprint needs no hashing, and its
// memory can be reused. The zero value is empty. Concurrent calls of get are safe.
type table struct {
	slots []slot // the length is a power of two
	len   int
	pool  *pool[slot] // may be nil
}

type slot struct {
	key   uint64 // a fingerprint with the lowest bit set; 0 if the slot is empty
	value uint64
}

// slotBytes is the size of a slot.
const slotBytes = 16

// find returns the slot of a key, or the empty slot where it belongs.
func (t *table) find(key uint64) *slot {
	mask := uint64(len(t.slots) - 1)
	for i := key >> 1; ; i++ {
		if at := &t.slots[i&mask]; at.key == key || at.key == 0 {
			return at
		}
	}
}

func (t *table) get(fingerprint uint64) (value uint64, found bool) {
	if t.len == 0 {
		return 0, false
	}
	at := t.find(fingerprint | 1)
	return at.value, at.key != 0
}

// has reports whether the table contains a fingerprint.
func (t *table) has(fingerprint uint64) bool {
	_, found := t.get(fingerprint)
	return found
}

// add returns the value of a fingerprint, which it inserts if necessary. The pointer is valid until the next call.
func (t *table) add(fingerprint uint64) (value *uint64, isNew bool) {
	if 4*t.len >= 3*len(t.slots) {
		t.grow()
	}
	at := t.find(fingerprint | 1)
	if at.key != 0 {
		return &at.value, false
	}
	at.key = fingerprint | 1
	t.len++
	return &at.value, true
}

// number returns the number of a fingerprint in the order of insertion. It must not be combined with add.
func (t *table) number(fingerprint uint64) (n int, isNew bool) {
	value, isNew := t.add(fingerprint)
	if isNew {
		*value = uint64(t.len - 1)
	}
	return int(*value), isNew
}

func (t *table) grow() {
	old, size := t.slots, max(8, 2*len(t.slots))
	t.slots = t.pool.get(size)[:size]
	for _, x := range old {
		if x.key != 0 {
			*t.find(x.key) = x
		}
	}
	t.pool.put(old)
}

// release empties the table, and returns its memory to the pool.
func (t *table) release() {
	t.pool.put(t.slots)
	*t = table{pool: t.pool}
}
