package fingerprint

import (
	"sync"

	"github.com/strandline-db/strandline/shard"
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

		generation uint64   // counts the replacements of numbers
		evicted    []uint32 // the numbers that the next sweep removes
		sweeping   bool
	}
	sweeper sync.WaitGroup
}

// Resolve replaces the fingerprints in a result of Hasher.Abbreviate with series numbers, and overwrites op to do so. If some
// of them are unknown in this term, it returns only their ascending positions among the keys. ok is false if op is not a
// valid write.
func (t *Table) Resolve(term uint64, op []byte) (resolved []byte, unknown []int, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	numbers := t.mu.numbers
	if term != t.mu.term {
		numbers = nil
	}
	position := -1
	resolved, ok = shard.RewriteKeys(op[:0], op, func(key []byte) (uint32, []byte) {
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
//
// A new series has no number yet, so its labels are sent with its first two samples, and once more in each later term.
func (t *Table) Learn(term uint64, h *Hasher, op []byte, lookup func(key []byte) uint32) []byte {
	buf := newBuffer()
	translated, ok := shard.RewriteKeys(nil, op, func(key []byte) (uint32, []byte) {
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
	t.mu.generation++
	t.setPeakLocked(len(numbers))
}

func (t *Table) setPeakLocked(peak int) {
	if t.Charge != nil {
		t.Charge(int64(peak-t.mu.peak) * entryBytes)
	}
	t.mu.peak = peak
}

// Clear removes all series and frees their memory.
func (t *Table) Clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.replaceLocked(nil)
}

// Close clears the table, keeps it empty, and waits for the goroutine of Forget.
func (t *Table) Close() {
	t.mu.Lock()
	t.mu.closed = true
	t.replaceLocked(nil)
	t.mu.Unlock()
	t.sweeper.Wait()
}
