package model

import (
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"slices"
)

// fewSeries is the number of series up to which comparing them is faster than numbering their labels.
const fewSeries = 8

// SortSeries sorts series by their labels.
func SortSeries(list []Series) {
	if len(list) <= fewSeries {
		slices.SortFunc(list, func(a, b Series) int { return compareCursors(a.KeyCursor(), b.KeyCursor()) })
		return
	}

	unsorted := slices.Clone(list)
	for i, at := range Order(list) {
		list[i] = unsorted[at]
	}
}

// Order returns the indexes of series, sorted by their labels.
func Order(list []Series) []int32 {
	order := make([]int32, len(list))
	if len(list) < 2 {
		return order
	}

	s := seriesSorter{cursors: make([]KeyCursor, len(list))}
	for i, x := range list {
		order[i] = int32(i)
		s.cursors[i] = x.KeyCursor()
	}
	s.sort(order)
	return order
}

// seriesSorter is a radix sort whose digits are labels. It numbers the distinct first labels of the series, sorts only those
// as text, and distributes the series by their numbers. It then repeats this with the next label in each group. Many series
// share most of their labels, so few strings are compared, and the labels after the distinguishing one are never read.
type seriesSorter struct {
	cursors []KeyCursor // by index of the series

	// The following are scratch memory for one distribution.
	numbers  []int32  // of the label of each series
	moved    []int32  // the series in their new order
	distinct []string // by number
	counts   []int32  // by number
	slots    []int32  // a hash table of numbers, plus 1
	sorted   []sortedLabel

	// sizes is a stack with the sizes of the groups that have yet to be sorted.
	sizes []int32
}

// sortedLabel refers to a distinct label. Labels with different digits are in the order of these.
type sortedLabel struct {
	digits uint64
	number int32
}

// sort sorts series whose labels before their cursors are equal.
func (s *seriesSorter) sort(order []int32) {
	if len(order) <= fewSeries {
		slices.SortFunc(order, func(a, b int32) int { return compareCursors(s.cursors[a], s.cursors[b]) })
		return
	}

	s.numberLabels(order)
	for len(s.distinct) == 1 {
		if s.distinct[0] == "" { // The keys are equal.
			return
		}
		s.numberLabels(order)
	}

	bottom := len(s.sizes)
	s.sortLabels()
	s.distribute(order)

	for i, top := bottom, len(s.sizes); i < top; i++ {
		size := s.sizes[i]
		if size > 1 {
			s.sort(order[:size])
		}
		order = order[size:]
	}
	s.sizes = s.sizes[:bottom]
}

// numberLabels reads the next label of each series, and sets numbers, distinct and counts.
func (s *seriesSorter) numberLabels(order []int32) {
	s.numbers = slices.Grow(s.numbers[:0], len(order))[:len(order)]
	s.distinct = s.distinct[:0]
	s.counts = s.counts[:0]
	s.slots = s.slots[:0]

	var number int32
	for i, at := range order {
		label := s.cursors[at].Next()
		if i == 0 || label != s.distinct[number] {
			number = s.numberOf(label)
		}
		s.numbers[i] = number
		s.counts[number]++
	}
}

// numberOf returns the number of a label, which it adds if necessary.
func (s *seriesSorter) numberOf(label string) int32 {
	if 2*len(s.distinct) >= len(s.slots) {
		s.growSlots()
	}

	slot := s.slot(label)
	if *slot == 0 {
		s.distinct = append(s.distinct, label)
		s.counts = append(s.counts, 0)
		*slot = int32(len(s.distinct))
	}
	return *slot - 1
}

func (s *seriesSorter) growSlots() {
	size := max(32, 4<<bits.Len(uint(len(s.distinct))))
	s.slots = slices.Grow(s.slots[:0], size)[:size]
	clear(s.slots)

	for number, label := range s.distinct {
		*s.slot(label) = int32(number + 1)
	}
}

// slot returns the slot of a label, or the empty slot where it belongs.
func (s *seriesSorter) slot(label string) *int32 {
	mask := uint64(len(s.slots) - 1)
	for i := maphash.String(fingerprintSeed, label); ; i++ {
		slot := &s.slots[i&mask]
		if *slot == 0 || s.distinct[*slot-1] == label {
			return slot
		}
	}
}

// sortLabels sets sorted to the distinct labels in order.
func (s *seriesSorter) sortLabels() {
	s.sorted = s.sorted[:0]
	shared, isOneName := sharedValuePrefix(s.distinct)
	for number, label := range s.distinct {
		text, value, _, _ := NextKeyLabel(KeyBytes(label)) // Both are empty at the end of a key, which sorts first.
		if isOneName {
			text = value[shared:]
		}

		var digits [8]byte
		copy(digits[:], text)
		s.sorted = append(s.sorted, sortedLabel{digits: binary.BigEndian.Uint64(digits[:]), number: int32(number)})
	}

	slices.SortFunc(s.sorted, func(a, b sortedLabel) int {
		if a.digits != b.digits {
			return cmp.Compare(a.digits, b.digits)
		}
		return CompareKeys(KeyBytes(s.distinct[a.number]), KeyBytes(s.distinct[b.number]))
	})
}

// sharedValuePrefix reports whether all labels have the same name. If so, it returns the length of the common prefix of
// their values.
func sharedValuePrefix(encoded []string) (length int, isOneName bool) {
	firstName, shared, _, _ := NextKeyLabel(KeyBytes(encoded[0]))
	for _, label := range encoded[1:] {
		name, value, _, _ := NextKeyLabel(KeyBytes(label))
		if string(name) != string(firstName) {
			return 0, false
		}
		shared = shared[:SharedPrefix(shared, value)]
	}
	return len(shared), true
}

// distribute orders the series by their numbered labels, and pushes the size of each group onto sizes.
func (s *seriesSorter) distribute(order []int32) {
	next := s.counts // It now has the position of the next series with each label.
	position := int32(0)
	for _, label := range s.sorted {
		size := s.counts[label.number]
		s.sizes = append(s.sizes, size)
		next[label.number] = position
		position += size
	}

	s.moved = slices.Grow(s.moved[:0], len(order))[:len(order)]
	for i, number := range s.numbers {
		s.moved[next[number]] = order[i]
		next[number]++
	}
	copy(order, s.moved)
}

// SharedPrefix returns the length of the common prefix of a and b.
func SharedPrefix(a, b []byte) int {
	n, i := min(len(a), len(b)), 0
	for i+8 <= n && binary.LittleEndian.Uint64(a[i:]) == binary.LittleEndian.Uint64(b[i:]) {
		i += 8
	}
	for i < n && a[i] == b[i] {
		i++
	}
	return i
}
