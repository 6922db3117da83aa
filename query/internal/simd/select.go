package simd

import (
	"math/bits"
	"slices"
)

// SelectPadding is the number of elements by which the scratch memory of Select must be longer than the values.
const SelectPadding = lanes

// comparison relates values to a pivot.
type comparison struct {
	less, greater int     // the numbers of values
	below, above  float64 // the nearest of them, or infinities if there are none
}

// Select returns the values that would be at the indexes k and k+1 if v were sorted. next is unspecified if k is the last
// index. v must have no NaN and no -0, and is not modified. guess can be any number, and saves time if it is close to
// the result. Select requires that Enabled returns true.
//
// It takes linear time on average (C. A. R. Hoare, "Algorithm 65: Find", 1961). Each round compares the candidates with a
// pivot, and copies those on the side of k to scratch.
func Select(scratch, v []float64, k int, guess float64) (value, next float64) {
	scratch = scratch[:len(v)+SelectPadding]
	pivot := guess
	for rounds := 2 * bits.Len(uint(len(v))); len(v) >= lanes && rounds > 0; rounds-- {
		var c comparison
		compare(&c, v, pivot)

		switch notGreater := len(v) - c.greater; {
		case k+1 < c.less:
			keepBelow(scratch, v, pivot, 0)
			v = scratch[:c.less]
		case k >= notGreater:
			keepBelow(scratch, v, pivot, signBit)
			v = scratch[:c.greater]
			k -= notGreater
		default:
			value, next = pivot, pivot
			if k < c.less {
				value = c.below
			}
			if k+1 >= notGreater {
				next = c.above
			}
			return value, next
		}

		a, b, d := v[len(v)/4], v[len(v)/2], v[len(v)*3/4]
		pivot = max(min(a, b), min(max(a, b), d))
	}

	sorted := scratch[:copy(scratch, v)]
	slices.Sort(sorted)
	return sorted[k], sorted[min(k+1, len(sorted)-1)]
}
