package exec

import (
	"math"
	"math/bits"
	"slices"

	"github.com/strandline-db/strandline/query/internal/simd"
)

// fixed is a multiple of 2^low: (hi<<shift + lo) times that, see exact. The two parts are added up separately, without a
// carry. Running totals can wrap, but the difference for a window fits in 53 bits per part.
type fixed struct{ hi, lo int64 }

func (a fixed) plus(b fixed) fixed  { return fixed{a.hi + b.hi, a.lo + b.lo} }
func (a fixed) minus(b fixed) fixed { return fixed{a.hi - b.hi, a.lo - b.lo} }

// exact has the running totals of a series' values, nothing rounded. A difference of two is the
// sum of a window, however wide.
//
// Prometheus adds with compensation: what rounding loses is gathered in a second sum, and added at
// the end. That depends on the order of adding, but for one case: while nothing is lost in the
// second sum either, the two together are the true sum, and adding them rounds it once. So the
// true sum, rounded, has the same bits. usable says whether this holds for all windows.
type exact struct {
	unit, perUnit float64 // 2^low, of which all values are multiples, and its inverse
	shift         uint    // the number of bits of a value that are in fixed.lo
	high, perHigh float64 // 2^shift and its inverse

	total []fixed // of the values before each
	whole bool    // no sum of a window is rounded at all
	// plain are the totals if all values are whole numbers, and so few that no total is rounded;
	// else empty.
	plain []float64
}

// overlapping is how many windows a sample must be in, on average, for totals to pay.
const overlapping = 3

// fill adds up the values of the windows; false: they can't be used.
func (x *exact) fill(w *windows) bool {
	widest, all := 0, 0
	for i, hi := range w.hi {
		n := int(hi - w.lo[i])
		widest, all = max(widest, n), all+n
	}
	if x.plain = x.plain[:0]; all < overlapping*len(w.v) {
		return false
	}
	if x.whole = x.fillPlain(w.v); x.whole {
		return true
	}
	if !x.usable(w.v, widest) {
		return false
	}
	x.total = slices.Grow(x.total[:0], len(w.v)+1)[:len(w.v)+1]
	var sum fixed
	for i, v := range w.v {
		x.total[i] = sum
		sum = sum.plus(x.of(v))
	}
	x.total[len(w.v)] = sum
	return true
}

// fillPlain adds up whole numbers as they are; false: there are others, or the totals get too large.
func (x *exact) fillPlain(vs []float64) bool {
	const most = 1 << 53
	if len(vs) > 0 && vs[0] != math.Trunc(vs[0]) { // avoids the allocation
		return false
	}
	x.plain = slices.Grow(x.plain, len(vs)+1)
	plain := x.plain[:len(vs)+1]
	plain[0] = 0
	total, size := 0., 0.
	for i, v := range vs {
		if v != math.Trunc(v) {
			return false
		}
		total += v
		size += math.Abs(v)
		plain[i+1] = total
	}
	if !(size < most) {
		return false
	}
	x.plain = plain
	return true
}

// usable finds the least bit that any value has, and whether windows of so many values can be
// added up exactly.
//
// All values are below 2^top, and a window has less than 2^n of them. So a sum stays below
// 2^(top+n), each rounding loses 2^(top+n-53) at most, and all of them 2^(top+2n-53): a
// multiple of 2^low that is exact while it is below 2^(low+53).
func (x *exact) usable(vs []float64, widest int) bool {
	low, top := math.MaxInt, math.MinInt
	if lowest, largest, n := simd.BitRange(vs); n > 0 {
		vs = vs[n:]
		if largest > 0 {
			_, top = math.Frexp(largest)
			_, low = math.Frexp(lowest)
			low--
		}
	}

	for _, v := range vs {
		b := math.Float64bits(v)
		e := int(b >> 52 & 0x7ff)
		if e == 0 && b<<1 == 0 {
			continue
		}
		if e == 0 || e == 0x7ff { // tiny ones, infinities, NaN
			return false
		}
		m := b&(1<<52-1) | 1<<52
		low, top = min(low, e-1075+bits.TrailingZeros64(m)), max(top, e-1022)
	}
	if low > top { // all are zero
		low, top = 0, 0
	}

	n := bits.Len(uint(widest))
	x.whole = top+n-low <= 53
	x.unit = math.Ldexp(1, low)
	x.perUnit = 1 / x.unit
	x.shift = uint(53 - n)
	x.high = float64(uint64(1) << x.shift)
	x.perHigh = 1 / x.high
	return low >= -1022 && top+n < 1023 && top+2*n-low <= 106
}

// of splits a value that is a multiple of 2^low. All operations are exact.
func (x *exact) of(v float64) fixed {
	units := float64(v * x.perUnit)
	hi := int64(units * x.perHigh)
	return fixed{hi, int64(units - float64(float64(hi)*x.high))}
}

// sum returns the sum of the values from lo to hi, rounded once.
func (x *exact) sum(lo, hi int32) float64 {
	if len(x.plain) > 0 {
		return x.plain[hi] - x.plain[lo]
	}

	f := x.total[hi].minus(x.total[lo])
	return float64((float64(float64(f.hi)*x.high) + float64(f.lo)) * x.unit)
}

// lost returns the rounding error of a plain sum of the values from lo to hi. It fits in 53 bits; see usable.
func (x *exact) lost(lo, hi int32, sum float64) float64 {
	f := x.total[hi].minus(x.total[lo]).minus(x.of(sum))
	return float64(float64(f.hi<<(x.shift&63)+f.lo) * x.unit)
}
