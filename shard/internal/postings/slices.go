package postings

import (
	"math/bits"
	"slices"
)

// Gallop returns the first index at or after from whose element is at least x,
// in steps that double: the cost grows with the distance, not with the list.
func Gallop[T uint16 | uint32](list []T, from int, x T) int {
	if from >= len(list) || list[from] >= x {
		return from
	}
	lo, step := from, 1
	for lo+step < len(list) && list[lo+step] < x {
		lo += step
		step *= 2
	}
	hi := min(lo+step, len(list))
	for lo++; lo < hi; {
		if mid := int(uint(lo+hi) >> 1); list[mid] < x {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// SortSet sorts ids in place and removes duplicates. Dense sets are sorted through a bitmap in linear time.
func SortSet(ids []uint32) []uint32 {
	sorted := true
	var lo, hi uint32
	for i, x := range ids {
		if i == 0 {
			lo, hi = x, x
			continue
		}
		sorted = sorted && ids[i-1] < x
		lo, hi = min(lo, x), max(hi, x)
	}
	if sorted {
		return ids
	}
	span := uint64(hi-lo) + 1
	if span/64 > 2*uint64(len(ids)) {
		slices.Sort(ids)
		return slices.Compact(ids)
	}
	words := make([]uint64, (span+63)/64)
	for _, x := range ids {
		words[(x-lo)/64] |= 1 << ((x - lo) % 64)
	}
	ids = ids[:0]
	for i, w := range words {
		for ; w != 0; w &= w - 1 {
			ids = append(ids, lo+uint32(i)*64+uint32(bits.TrailingZeros64(w)))
		}
	}
	return ids
}
