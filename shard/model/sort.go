package model

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// fewSeries are sorted by their keys alone.
const fewSeries = 16

// SortSeries sorts series by their labels.
func SortSeries(list []KeyedSeries) {
	if len(list) <= fewSeries {
		slices.SortFunc(list, func(a, b KeyedSeries) int { return CompareKeys(a.Key(), b.Key()) })
		return
	}
	unsorted := slices.Clone(list)
	for i, at := range Order(list) {
		list[i] = unsorted[at]
	}
}

// Order returns the indexes of series, sorted by their labels.
func Order(list []KeyedSeries) []int32 {
	keys, order := make(keyList, len(list)), make([]sortedKey, len(list))
	for i, s := range list {
		keys[i], order[i].index = s.Key(), int32(i)
	}
	keys.sort(order, 0)
	indexes := make([]int32, len(list))
	for i := range order {
		indexes[i] = order[i].index
	}
	return indexes
}

type keyList [][]byte

// sortedKey refers to an element of a keyList. Keys with different digits are in the order of these.
type sortedKey struct {
	digits uint64
	index  int32
}

// sort sorts keys whose first at bytes are the same labels. It finds the first name or value in which
// they differ, sorts them by 8 bytes of that, and repeats this for each group that is still equal. So
// it reads a key only a few times, and never its common parts again.
func (l keyList) sort(all []sortedKey, at int) {
	if len(all) > fewSeries {
		at = l.setDigits(all, at)
		slices.SortFunc(all, func(a, b sortedKey) int { return cmp.Compare(a.digits, b.digits) })
	}
	if len(all) <= fewSeries || all[0].digits == all[len(all)-1].digits {
		slices.SortFunc(all, func(a, b sortedKey) int { return CompareKeys(l[a.index][at:], l[b.index][at:]) })
		return
	}
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].digits == all[0].digits {
			n++
		}
		if n > 1 {
			l.sort(all[:n], at)
		}
		all = all[n:]
	}
}

// setDigits sets the digits of the keys, and returns the offset of the first label in which they differ.
func (l keyList) setDigits(all []sortedKey, at int) int {
	first := l[all[0].index]
	shared := first[at:]
	for _, k := range all[1:] {
		shared = shared[:SharedPrefix(shared, l[k.index][at:])]
	}
	for _, rest, ok := keyField(shared, 0x0a); ok; _, rest, ok = keyField(shared, 0x0a) {
		at, shared = at+len(shared)-len(rest), rest
	}
	name, value, _, _ := NextKeyLabel(first[at:])
	byName := false
	for _, k := range all[1:] {
		n, v, _, _ := NextKeyLabel(l[k.index][at:])
		if byName = string(n) != string(name); byName {
			value = nil
			break
		}
		value = value[:SharedPrefix(value, v)]
	}
	for i := range all {
		n, text, _, _ := NextKeyLabel(l[all[i].index][at:]) // empty if there are no more labels
		if byName {
			text = n
		}
		var b [8]byte
		copy(b[:], text[len(value):])
		all[i].digits = binary.BigEndian.Uint64(b[:])
	}
	return at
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
