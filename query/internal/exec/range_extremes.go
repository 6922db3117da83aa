package exec

import (
	"math"
	"slices"
)

// extremes is max_over_time and min_over_time. As in Prometheus, the result is the first of equal values, and NaN only if
// the window has no other value.
//
// A window is divided into an older part, for which the maximum of each suffix is stored, and a newer part with a running
// maximum. Once the window starts after the older part, all its known samples become the older part. Each sample is
// therefore examined at most twice, and unlike a monotonic queue, this has no unpredictable branches (M. van Herk, "A fast
// algorithm for local minimum and maximum filters on rectangular and octagonal kernels", 1992).
type extremes struct {
	suffixes []int64 // of the older part, as ranks
}

// nanRank is the rank of NaN, which is below that of all numbers.
const nanRank = math.MinInt64

// rankOf maps a value to an integer that is greater if the value is a better result. flip is 0 for the maximum, and -1
// for the minimum. Unlike floats, integers have a maximum that compiles to a conditional move.
func rankOf(v float64, flip int64) int64 {
	rank := flipNegative(int64(math.Float64bits(v))) ^ flip
	if math.IsNaN(v) {
		rank = nanRank
	}
	return rank
}

// flipNegative converts between the bits of a float and an integer that has the same order.
func flipNegative(bits int64) int64 { return bits ^ bits>>63&math.MaxInt64 }

func (e *extremes) max(w *windows, out []float64) { e.compute(w, out, 0) }
func (e *extremes) min(w *windows, out []float64) { e.compute(w, out, -1) }

func (e *extremes) compute(w *windows, out []float64, flip int64) {
	var older, newer, next int32 // the starts of the two parts, and the end of the newer one
	var zero int32               // no sample from the start of the window to before this one is zero
	running := int64(nanRank)
	for i := range out {
		lo, hi := w.lo[i], w.hi[i]
		if lo == hi {
			out[i] = absent
			continue
		}

		if lo > newer {
			next = max(next, lo)
			e.storeSuffixes(w.v[lo:next], flip)
			older, newer = lo, next
			running = nanRank
		}
		if hi-next > fewSamples {
			running = max(running, bestRank(w.v[next:hi], flip))
		} else {
			for _, v := range w.v[next:hi] {
				running = max(running, rankOf(v, flip))
			}
		}
		next = hi

		best := running
		if lo < newer {
			best = max(best, e.suffixes[lo-older])
		}

		result := math.Float64frombits(uint64(flipNegative(best ^ flip)))
		switch {
		case best == nanRank:
			result = w.v[hi-1]
		case result == 0: // 0 and -0 have different ranks, but are equal
			zero = max(zero, lo)
			zero += int32(slices.Index(w.v[zero:hi], 0))
			result = w.v[zero]
		}
		out[i] = result
	}
}

// fewSamples is the number up to which ranking each sample is faster than bestRank.
const fewSamples = 16

// bestRank returns the rank of the best value. Among many samples, a new best one is rare, so the CPU predicts the branch.
func bestRank(vs []float64, flip int64) int64 {
	sign := float64(flip | 1)
	best, threshold := int64(nanRank), math.NaN()
	for _, v := range vs {
		if !(v*sign <= threshold) && !math.IsNaN(v) {
			best, threshold = rankOf(v, flip), v*sign
		}
	}
	return best
}

func (e *extremes) storeSuffixes(vs []float64, flip int64) {
	suffixes := slices.Grow(e.suffixes[:0], len(vs))[:len(vs)]
	best := int64(nanRank)
	for i, v := range slices.Backward(vs) {
		best = max(best, rankOf(v, flip))
		suffixes[i] = best
	}
	e.suffixes = suffixes
}
