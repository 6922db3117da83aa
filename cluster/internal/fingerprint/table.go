package fingerprint

import (
	"maps"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/engine"
)

// entryBytes is the average memory of a series in a Table. It varies from 20 to 40 bytes with the load of the map.
const entryBytes = 30

// Table maps fingerprints to the series numbers of one shard, for one term of its leader. The zero value is empty
// and ready for use.
type Table struct {
	// Charge receives each change of the table's memory, in bytes. It may be nil, and must not block.
	Charge func(delta int64)

	mu struct {
		sync.Mutex
		term    uint64
		numbers map[fingerprint]uint32
		peak    int // the maximum length of numbers, because a map does not shrink
		closed  bool
	}
}

// Resolve returns a result of Hasher.Abbreviate with series numbers in place of its fingerprints. If some of them are
// unknown in this term, it returns only their ascending positions among the keys. ok is false if op is not a valid write.
func (t *Table) Resolve(term uint64, op []byte) (resolved []byte, unknown []int, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	numbers := t.mu.numbers
	if term != t.mu.term {
		numbers = nil
	}
	position := -1
	resolved, ok = engine.RewriteKeys(make([]byte, 0, len(op)), op, func(key []byte) (uint32, []byte) {
		position++
		if len(key) != 1+size || key[0] != marker {
			return 0, key
		}
		number := numbers[fingerprint(key[1:])]
		if number == 0 {
			unknown = append(unknown, position)
		}
		return number, nil
	})
	if !ok || len(unknown) > 0 {
		return nil, unknown, ok
	}
	return resolved, nil, true
}

// Learn returns a write operation with numbers in place of the keys of active series, and adds those series to the
// table. lookup returns the number of a key, or 0. An invalid operation is returned unchanged.
func (t *Table) Learn(term uint64, h *Hasher, op []byte, lookup func(key []byte) uint32) []byte {
	buf := newBuffer()
	translated, ok := engine.RewriteKeys(nil, op, func(key []byte) (uint32, []byte) {
		number := lookup(key)
		if number != 0 {
			t.add(term, fingerprint(h.marked(buf, key)[1:]), number)
		}
		return number, key
	})
	if !ok {
		return op
	}
	return translated
}

func (t *Table) add(term uint64, f fingerprint, number uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.closed {
		return
	}
	if t.mu.numbers == nil || term != t.mu.term {
		t.mu.term = term
		t.replaceLocked(map[fingerprint]uint32{})
	}
	t.mu.numbers[f] = number
	t.setPeakLocked(max(t.mu.peak, len(t.mu.numbers)))
}

func (t *Table) replaceLocked(numbers map[fingerprint]uint32) {
	t.mu.numbers = numbers
	t.setPeakLocked(len(numbers))
}

func (t *Table) setPeakLocked(peak int) {
	if t.Charge != nil {
		t.Charge(int64(peak-t.mu.peak) * entryBytes)
	}
	t.mu.peak = peak
}

// Forget removes the series with some numbers. It scans the table without the lock, so that Resolve does not wait.
func (t *Table) Forget(evicted []uint32) {
	t.mu.Lock()
	numbers, peak := t.mu.numbers, t.mu.peak
	t.mu.Unlock()
	sorted := slices.Sorted(slices.Values(evicted))
	for f, number := range numbers {
		if _, found := slices.BinarySearch(sorted, number); found {
			t.mu.Lock()
			delete(numbers, f)
			t.mu.Unlock()
		}
	}
	if len(numbers) < peak-peak/4 {
		t.shrink(numbers)
	}
}

// shrink replaces the current map with a copy, which frees the memory of its deleted entries.
func (t *Table) shrink(numbers map[fingerprint]uint32) {
	smaller := make(map[fingerprint]uint32, len(numbers))
	maps.Copy(smaller, numbers)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.numbers != nil { // otherwise the table was cleared during the copy
		t.replaceLocked(smaller)
	}
}

// Clear removes all series and frees their memory.
func (t *Table) Clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.replaceLocked(nil)
}

// Close clears the table, and keeps it empty.
func (t *Table) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.closed = true
	t.replaceLocked(nil)
}
