package index

import (
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/internal/postings"
)

// Intersect returns a new slice with the elements that are in both sorted sets.
func Intersect(a, b []uint32) []uint32 { return intersect(nil, a, b) }

// intersect appends to dst what a and b share. dst may be a[:0].
func intersect(dst, a, b []uint32) []uint32 {
	if len(a) > len(b) && cap(dst) == 0 {
		a, b = b, a
	}
	j := 0
	for i := 0; i < len(a); i++ {
		x := a[i]
		if j = postings.Gallop(b, j, x); j == len(b) {
			break
		}
		if y := b[j]; y == x {
			dst = append(dst, x)
			j++
		} else if len(a)-i > 8 && i+8 < len(a) && a[i+8] < y {
			i = postings.Gallop(a, i+8, y) - 1
		}
	}
	return dst
}

// trim returns lists with the same intersection as the given ones, which must not be empty. It cuts them
// to their common range, and omits those that contain all of it. In a block, that is usual for the
// metric name, and for labels such as job and cluster.
func trim(lists [][]uint32) [][]uint32 {
	lo, hi := uint32(0), uint32(math.MaxUint32)
	for _, l := range lists {
		lo, hi = max(lo, l[0]), min(hi, l[len(l)-1])
	}
	out := lists[:0]
	for i, l := range lists {
		l = l[postings.Gallop(l, 0, lo):]
		end, found := slices.BinarySearch(l, hi)
		if found {
			end++
		}
		if end == 0 || uint32(end-1) < hi-lo || i == len(lists)-1 && len(out) == 0 {
			out = append(out, l[:end])
		}
	}
	return out
}

// intersects reports whether a and b share an element.
func intersects(a, b []uint32) bool {
	return AnyCommon(a, b, func(uint32) bool { return true })
}

// AnyCommon calls accept with the elements that are in both sorted sets, in ascending order, and reports whether it
// accepted one. It stops at the first such element.
func AnyCommon(a, b []uint32, accept func(uint32) bool) bool {
	// Both sides skip ahead, because the postings of a block have long runs that the other side lacks.
	for i, j := 0, 0; i < len(a) && j < len(b); {
		switch x, y := a[i], b[j]; {
		case x < y:
			i = postings.Gallop(a, i+1, y)
		case x > y:
			j = postings.Gallop(b, j+1, x)
		case accept(x):
			return true
		default:
			i++
			j++
		}
	}
	return false
}

// CountCommon returns the number of elements that are in both sorted sets. It takes little time if b has all numbers
// in the range of a.
func CountCommon(a, b []uint32) (n int) {
	if len(a) == 0 {
		return 0
	}

	first, last := a[0], a[len(a)-1]
	b = b[postings.Gallop(b, 0, first):]
	if span := uint64(last - first); span < uint64(len(b)) && b[span] == last {
		return len(a)
	}

	AnyCommon(a, b, func(uint32) bool {
		n++
		return false
	})
	return n
}

// Subtract removes the elements of b from a, and returns the rest. Both are sorted sets.
func Subtract(a, b []uint32) []uint32 { return without(a[:0], a, b) }

// without appends to dst what is in a and not in b. dst may be a[:0].
func without(dst, a, b []uint32) []uint32 {
	i, j := 0, 0
	for i < len(a) && j < len(b) {
		switch x, y := a[i], b[j]; {
		case x == y:
			i++
			j++
		case x > y:
			j = postings.Gallop(b, j, x)
		default:
			k := postings.Gallop(a, i, y)
			dst = append(dst, a[i:k]...)
			i = k
		}
	}
	return append(dst, a[i:]...)
}

// SortSet sorts ids in place and removes duplicates. Dense sets are sorted through a bitmap in linear time.
func SortSet(ids []uint32) []uint32 { return postings.SortSet(ids) }
