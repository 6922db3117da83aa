package scrapepage

import (
	"hash/maphash"
	"math/bits"
	"slices"
)

// lineID identifies a text without storing it.
type lineID struct {
	low    uint64
	high   uint32
	length uint32
}

// hasher has random seeds, so that a target cannot construct two lines with the same ID.
type hasher struct{ low, high maphash.Seed }

func (h hasher) id(text []byte) lineID {
	return lineID{maphash.Bytes(h.low, text), uint32(maphash.Bytes(h.high, text)), uint32(len(text))}
}

// line is an entry of a lineTable.
type line[T any] struct {
	id     lineID
	rank   uint32 // 1 for the first distinct line of the current response, and so on; 0 if it has not occurred
	metric uint32 // the low bits of the starttime.MetricHash of a sample
	value  T
}

// lineTable has the lines of the last response in their order. While a response is read, its new lines follow them.
// Each response must end with commit or abort.
type lineTable[T any] struct {
	lines   []line[T]
	known   int     // number of lines of the last response
	next    int     // position of the line that is expected next
	visited uint32  // number of distinct lines in the current response
	moved   bool    // one of them is not at its previous position
	index   []int32 // hash table of positions plus 1; built only if a line is not the expected one
}

// expectedLength returns the length of the line that is expected next, or 0.
func (t *lineTable[T]) expectedLength() int {
	if t.next >= len(t.lines) {
		return 0
	}
	return int(t.lines[t.next].id.length)
}

// isExpected reports whether the line at position t.next has an ID.
func (t *lineTable[T]) isExpected(id lineID) bool {
	return t.next < len(t.lines) && t.lines[t.next].id == id
}

// find returns the position of a line, or -1.
func (t *lineTable[T]) find(id lineID) int { return t.findFrom(t.next, id) }

// findFrom is find for a line that is expected at a position.
func (t *lineTable[T]) findFrom(expected int, id lineID) int {
	if expected < len(t.lines) && t.lines[expected].id == id {
		return expected
	}

	if t.index == nil {
		t.buildIndex()
	}
	mask := uint64(len(t.index) - 1)
	for slot := id.low & mask; t.index[slot] != 0; slot = (slot + 1) & mask {
		if position := int(t.index[slot] - 1); t.lines[position].id == id {
			return position
		}
	}
	return -1
}

// buildIndex leaves at least half of the slots empty.
func (t *lineTable[T]) buildIndex() {
	t.index = make([]int32, 2<<bits.Len(uint(len(t.lines)+8)))
	for position := range t.lines {
		t.addToIndex(position)
	}
}

func (t *lineTable[T]) addToIndex(position int) {
	mask := uint64(len(t.index) - 1)
	slot := t.lines[position].id.low & mask
	for t.index[slot] != 0 {
		slot = (slot + 1) & mask
	}
	t.index[slot] = int32(position + 1)
}

// visit records that the line at a position has occurred, and reports whether it had already occurred in this response.
func (t *lineTable[T]) visit(position int) (repeated bool) {
	l := &t.lines[position]
	if l.rank != 0 {
		return true
	}
	if position != int(t.visited) {
		t.moved = true
	}
	t.visited++
	l.rank = t.visited
	t.next = position + 1
	return false
}

// add adds and visits a line for which find has returned -1, and returns its position. The expected line stays the same.
func (t *lineTable[T]) add(id lineID, metric uint32, value T) int {
	position := len(t.lines)
	t.visited++
	t.moved = true
	t.lines = append(t.lines, line[T]{id: id, rank: t.visited, metric: metric, value: value})
	if 2*len(t.lines) > len(t.index) {
		t.buildIndex()
	} else {
		t.addToIndex(position)
	}
	return position
}

// commit keeps only the lines of the current response, each at position rank-1. It reports whether the table has changed.
func (t *lineTable[T]) commit() (changed bool) {
	changed = t.moved || int(t.visited) != len(t.lines)
	if changed {
		ordered := make([]line[T], t.visited)
		for _, l := range t.lines {
			if l.rank != 0 {
				ordered[l.rank-1] = l
			}
		}
		t.lines = ordered
	}
	t.rewind()
	return changed
}

// abort restores the lines of the last response.
func (t *lineTable[T]) abort() {
	if len(t.lines) > t.known {
		t.lines = slices.Clone(t.lines[:t.known])
	}
	if t.known == 0 {
		t.lines = nil // an empty clone can retain the array
	}
	t.rewind()
}

func (t *lineTable[T]) rewind() {
	for i := range t.lines {
		t.lines[i].rank = 0
	}
	*t = lineTable[T]{lines: t.lines, known: len(t.lines)}
}
