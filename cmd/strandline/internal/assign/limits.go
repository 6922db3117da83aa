package assign

// A node reports two limits on the units that it can run: its memory, and the targets that it cannot reach.

// noMemory is the size of a unit that needs none of the capacity, because 0 means that a size is unknown. Such a unit
// fits everywhere.
const noMemory = 1

// memory is a measurement of the memory for one kind of work.
type memory struct {
	sizes    list  // see sizeList
	capacity int64 // in bytes
	exceeded bool  // the sizes add up to more
}

// SetMemory replaces the memory that each running unit needs, and the memory that is available for all of them, in
// bytes. It omits the units that have not been measured yet.
func (w *Work) SetMemory(sizes map[uint64]int64, capacity int64) {
	var unsorted entries
	var total int64
	for id, size := range sizes {
		unsorted = append(unsorted, entry{id, uint64(max(noMemory, size))})
		total += size
	}
	m := memory{sizes: newList(unsorted), capacity: max(1, capacity), exceeded: total > capacity}

	w.m.lock()
	defer w.m.mu.Unlock()
	w.memory = m
	reported := w.reportedMemory
	// Small changes are reported together with the costs, because each report of a change causes a plan.
	if m.exceeded || reported.exceeded || reported.capacity == 0 || len(sizes) != len(reported.sizes.entries) {
		w.reportedMemory = m
		w.listsOutdated = true
	}
}

// SetUnreachable replaces the units that this node cannot reach, although other nodes can. They must be distinct.
func (w *Work) SetUnreachable(units []uint64) {
	var unsorted entries
	for _, id := range units {
		unsorted = append(unsorted, entry{key: id})
	}
	l := newList(unsorted)

	w.m.lock()
	defer w.m.mu.Unlock()
	if l.digest != w.unreachable.digest {
		w.unreachable = l
		w.listsOutdated = true
	}
}

// Unreachable returns the number of units in the last call of SetUnreachable.
func (w *Work) Unreachable() int {
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	return len(w.unreachable.entries)
}
