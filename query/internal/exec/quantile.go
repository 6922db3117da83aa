package exec

import (
	"math"
	"math/bits"
	"slices"
	"sort"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/simd"
)

// quantile is that of Prometheus; it sorts vals.
func quantile(q float64, vals []float64) float64 {
	if v, is := outOfRange(q); is {
		return v
	}
	sortValues(vals)
	return interpolated(q, vals)
}

func outOfRange(q float64) (float64, bool) {
	switch {
	case math.IsNaN(q):
		return math.NaN(), true
	case q < 0:
		return math.Inf(-1), true
	case q > 1:
		return math.Inf(1), true
	}
	return 0, false
}

// sortValues sorts with NaN before all others. Where zeros of both signs are among the values,
// it does as Prometheus does, since they are equal and their order is seen in the result.
func sortValues(vals []float64) {
	if slices.ContainsFunc(vals, negativeZero) {
		sort.Sort(byValue(vals))
		return
	}
	slices.Sort(vals)
}

func negativeZero(v float64) bool { return v == 0 && math.Signbit(v) }

type byValue []float64

func (s byValue) Len() int           { return len(s) }
func (s byValue) Less(i, j int) bool { return math.IsNaN(s[i]) || s[i] < s[j] }
func (s byValue) Swap(i, j int)      { s[i], s[j] = s[j], s[i] }

// interpolated is the quantile of sorted values.
func interpolated(q float64, vals []float64) float64 {
	n := float64(len(vals))
	rank := q * (n - 1)
	lower := math.Max(0, math.Floor(rank))
	upper := math.Min(n-1, lower+1)
	weight := rank - math.Floor(rank)
	if weight == 0 {
		return vals[int(lower)]
	}
	return vals[int(lower)]*(1-weight) + vals[int(upper)]*weight
}

// selectQuantile is quantile for a q in [0, 1] and values without -0. It reorders the values, and
// takes linear time on average (C. A. R. Hoare, "Algorithm 65: Find", 1961).
func selectQuantile(q float64, vals []float64) float64 {
	k := int(q * float64(len(vals)-1))
	lo, hi := 0, len(vals) // the values before lo and from hi on are on the correct side of k
	for tries := 2 * bits.Len(uint(hi)); hi-lo > 16 && tries > 0; tries-- {
		part := vals[lo:hi]
		a, b, c := part[len(part)/4], part[len(part)/2], part[len(part)*3/4]
		pivot := max(min(a, b), min(max(a, b), c))
		if math.IsNaN(pivot) {
			break
		}
		if less := lo + partition(part, pivot); k < less {
			hi = less
		} else if less > lo {
			lo = less
		} else if equal := lo + partition(part, math.Nextafter(pivot, math.Inf(1))); k >= equal {
			lo = equal
		} else {
			hi = equal
			break
		}
	}
	slices.Sort(vals[lo:hi])
	if k+1 == hi && hi < len(vals) {
		vals[hi] = slices.Min(vals[hi:])
	}
	return interpolated(q, vals)
}

// partition moves NaNs and the values below a pivot to the front, and returns their number. It has no
// branches that depend on the values.
func partition(vals []float64, pivot float64) (n int) {
	for i, v := range vals {
		vals[i], vals[n] = vals[n], v
		less := 1
		if v >= pivot {
			less = 0
		}
		n += less
	}
	return n
}

// quantileOverTime returns the kernel of quantile_over_time.
func (ev *evaluation) quantileOverTime(arg parser.Expr, args *scalarArgs) func() kernel {
	return func() kernel {
		var k windowQuantiles
		return func(w *windows, out []float64) {
			k.reset(w.v)
			for i := range out {
				if w.lo[i] == w.hi[i] {
					out[i] = absent
					continue
				}

				q := args.vals[0][w.from+i]
				if v, is := outOfRange(q); is {
					ev.note(annotations.New().Add(annotations.NewInvalidQuantileWarning(q, arg.PositionRange())))
					out[i] = v
					continue
				}
				out[i] = k.of(w, i, q)
			}
		}
	}
}

// windowQuantiles computes quantiles of the windows of a series, in order. If a window differs little from the previous
// one, it keeps the values sorted: a sample is inserted when it enters, and removed when it leaves. Otherwise it selects
// the result without sorting.
type windowQuantiles struct {
	values   []float64
	from, to int32 // values has these samples, sorted

	negativeZeros bool    // the series has one, so each window must be sorted as in Prometheus
	useSIMD       bool    // simd.Select can be used
	previous      float64 // its last result
}

// With simd.Select, a window takes as long as its number of samples plus selectOverhead. On that scale, each sample that
// enters or leaves a sorted window takes slideCost.
const (
	selectOverhead = 400
	slideCost      = 80
)

// reset starts a series.
func (k *windowQuantiles) reset(vs []float64) {
	*k = windowQuantiles{values: k.values[:0], useSIMD: simd.Enabled()}
	for _, v := range vs {
		if negativeZero(v) {
			k.negativeZeros = true
		}
		if math.IsNaN(v) {
			k.useSIMD = false
		}
	}
}

// of returns the quantile of window i, which must not be empty, for a q in [0, 1].
func (k *windowQuantiles) of(w *windows, i int, q float64) float64 {
	lo, hi := w.lo[i], w.hi[i]
	window := w.v[lo:hi]
	if k.negativeZeros {
		k.values = append(k.values[:0], window...)
		return quantile(q, k.values)
	}

	switch {
	case k.slides(k.from, k.to, lo, hi):
		k.values = slid(k.values, w.v[k.from:lo], w.v[k.to:hi])
	case i+1 < len(w.lo) && k.slides(lo, hi, w.lo[i+1], w.hi[i+1]):
		k.values = append(k.values[:0], window...)
		slices.Sort(k.values)
	default:
		return k.selectFrom(window, q)
	}
	k.from = lo
	k.to = hi
	return interpolated(q, k.values)
}

// slides reports whether the fastest way to the quantile of window lo:hi is to update the sorted samples from:to.
func (k *windowQuantiles) slides(from, to, lo, hi int32) bool {
	changes, length := int64(lo-from)+int64(hi-to), int64(hi-lo)
	if k.useSIMD && slideCost*changes >= length+selectOverhead {
		return false
	}
	return lo < to && 2*changes < length
}

// selectFrom returns the quantile of a window without sorting it.
func (k *windowQuantiles) selectFrom(window []float64, q float64) float64 {
	k.from = 0
	k.to = 0
	if !k.useSIMD {
		k.values = append(k.values[:0], window...)
		return selectQuantile(q, k.values)
	}

	// Only these two elements are used for the result.
	rank := int(q * float64(len(window)-1))
	values := slices.Grow(k.values[:0], len(window)+simd.SelectPadding)[:len(window)+simd.SelectPadding]
	values[rank], values[rank+1] = simd.Select(values, window, rank, k.previous)
	k.previous = values[rank]
	k.values = values
	return interpolated(q, values[:len(window)])
}

// slid removes values from sorted ones and inserts others.
func slid(sorted, removed, added []float64) []float64 {
	pairs := min(len(removed), len(added))
	for k, v := range added[:pairs] { // only the values between the two positions move
		from, to := lowerBound(sorted, removed[k]), lowerBound(sorted, v)
		if to > from {
			to--
			copy(sorted[from:to], sorted[from+1:])
		} else {
			copy(sorted[to+1:], sorted[to:from])
		}
		sorted[to] = v
	}
	for _, v := range removed[pairs:] {
		i := lowerBound(sorted, v)
		sorted = slices.Delete(sorted, i, i+1)
	}
	for _, v := range added[pairs:] {
		sorted = slices.Insert(sorted, lowerBound(sorted, v), v)
	}
	return sorted
}

// lowerBound is slices.BinarySearch without branches that depend on the values.
func lowerBound(sorted []float64, v float64) (at int) {
	if math.IsNaN(v) {
		return 0
	}
	for n := len(sorted); n > 0; n /= 2 {
		less := 1
		if sorted[at+n/2] >= v {
			less = 0
		}
		at += (n - n/2) & -less
	}
	return at
}
