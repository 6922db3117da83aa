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
//
// It first copies the keys into contiguous memory, because cache misses otherwise dominate the
// cost.
func Order(list []KeyedSeries) []int32 {
	keys, size := make([][]byte, len(list)), 0
	for i, s := range list {
		keys[i] = s.Key()
		size += len(keys[i])
	}
	copies, order := make(keyCopies, 0, size), make([]sortedKey, len(list))
	for i, key := range keys {
		order[i] = sortedKey{from: len(copies), size: int32(len(key)), at: int32(i)}
		copies = append(copies, key...)
	}
	copies.sort(order, 0)
	places := make([]int32, len(list))
	for i := range order {
		places[i] = order[i].at
	}
	return places
}

// keyCopies are keys one after another.
type keyCopies []byte

// sortedKey is one of them. It is small, since to sort is to move.
type sortedKey struct {
	head     uint64
	from     int
	size, at int32 // at is the series' place in the list
}

func (c keyCopies) of(k *sortedKey) []byte { return c[k.from:][:k.size] }

// sort puts keys in order. Most of them differ in the value of one label first, and there in a few
// bytes. These are compared as a number; what is alike in them is sorted in the same way by what
// comes behind. Up to at they have the same labels.
func (c keyCopies) sort(all []sortedKey, at int) {
	if len(all) <= fewSeries {
		c.sortWhole(all, at)
		return
	}
	heads, at := c.headsOf(all, at)
	for i := range all {
		all[i].head = heads(c.of(&all[i]))
	}
	slices.SortFunc(all, func(a, b sortedKey) int { return cmp.Compare(a.head, b.head) })
	from := 0
	for i := range all {
		if i+1 < len(all) && all[i+1].head == all[i].head {
			continue
		}
		if alike := all[from : i+1]; len(alike) == len(all) {
			c.sortWhole(alike, at)
		} else if len(alike) > 1 {
			c.sort(alike, at)
		}
		from = i + 1
	}
}

func (c keyCopies) sortWhole(all []sortedKey, at int) {
	slices.SortFunc(all, func(a, b sortedKey) int { return CompareKeys(c.of(&a)[at:], c.of(&b)[at:]) })
}

// headsOf returns a function that gives one of the keys a number, which is not larger than that of
// any key behind it in order, and up to where all have the same labels.
func (c keyCopies) headsOf(all []sortedKey, at int) (heads func(key []byte) uint64, same int) {
	none := func([]byte) uint64 { return 0 }
	first := c.of(&all[0])
	shared := len(first)
	for i := range all[1:] {
		shared = SharedPrefix(first[:shared], c.of(&all[i+1]))
	}
	for at < len(first) {
		_, _, rest, ok := NextKeyLabel(first[at:])
		if end := len(first) - len(rest); ok && end <= shared {
			at = end
			continue
		}
		break
	}
	name, value, _, ok := NextKeyLabel(first[at:])
	if !ok {
		return none, at // the first series has no more labels
	}
	for i := range all[1:] {
		if n, v, _, ok := NextKeyLabel(c.of(&all[i+1])[at:]); ok {
			if string(n) != string(name) {
				return none, at
			}
			value = value[:SharedPrefix(value, v)]
		}
	}
	return func(key []byte) uint64 {
		_, v, _, ok := NextKeyLabel(key[at:])
		if !ok {
			return 0 // it has no more labels, and comes first
		}
		if v = v[len(value):]; len(v) >= 8 {
			return binary.BigEndian.Uint64(v)
		}
		var b [8]byte
		copy(b[:], v)
		return binary.BigEndian.Uint64(b[:])
	}, at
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
