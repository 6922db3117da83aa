package fingerprint

import (
	"runtime"
	"slices"
)

// scanStep is the number of entries after which a scan releases the lock. They take about 0.1 ms.
const scanStep = 1024

// Forget removes the series with some numbers in the background, because that requires a scan of the whole table.
// Until then, Resolve still returns these numbers.
func (t *Table) Forget(evicted []uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.mu.numbers) == 0 {
		return
	}
	t.mu.evicted = append(t.mu.evicted, evicted...)
	if !t.mu.sweeping {
		t.mu.sweeping = true
		t.sweeper.Go(t.sweep)
	}
}

// sweep removes evicted series until no more are queued.
func (t *Table) sweep() {
	for evicted := t.takeEvicted(); evicted != nil; evicted = t.takeEvicted() {
		slices.Sort(evicted)
		t.remove(evicted)
		t.shrink()
	}
}

// takeEvicted empties the queue of evicted numbers. If it returns nil, the sweep must end.
func (t *Table) takeEvicted() []uint32 {
	t.mu.Lock()
	defer t.mu.Unlock()
	evicted := t.mu.evicted
	t.mu.evicted = nil
	t.mu.sweeping = evicted != nil
	return evicted
}

func (t *Table) remove(sorted []uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.scanLocked(func(f fingerprint, number uint32) {
		if _, found := slices.BinarySearch(sorted, number); found {
			delete(t.mu.numbers, f)
		}
	})
}

// shrink replaces the map with a copy if a quarter of its entries were deleted, which frees their memory. The copy can
// miss series that are added meanwhile. They are learned again.
func (t *Table) shrink() {
	t.mu.Lock()
	length, peak := len(t.mu.numbers), t.mu.peak
	t.mu.Unlock()
	if length >= peak-peak/4 {
		return
	}
	smaller := make(map[fingerprint]uint32, length)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.numbers != nil && t.scanLocked(func(f fingerprint, number uint32) { smaller[f] = number }) {
		t.replaceLocked(smaller)
	}
}

// scanLocked calls visit for each entry, and releases the lock after every scanStep entries. It stops and returns false
// if the map is replaced meanwhile.
func (t *Table) scanLocked(visit func(fingerprint, uint32)) bool {
	generation := t.mu.generation
	visited := 0
	for f, number := range t.mu.numbers {
		visit(f, number)
		visited++
		if visited%scanStep != 0 {
			continue
		}
		t.mu.Unlock()
		runtime.Gosched()
		t.mu.Lock()
		if t.mu.generation != generation {
			return false
		}
	}
	return true
}
