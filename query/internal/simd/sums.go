package simd

import (
	"math"
	"slices"
)

// Batch is the maximum number of windows that are added up in one call. Each addition depends on the previous one, so it
// takes four registers of independent sums to keep the CPU busy.
const Batch = 4 * lanes

// minBatch is the minimum number of windows for which a batch is faster than the Go loops.
const minBatch = 6

// batch has the bounds of Batch windows. If there are fewer, it repeats the last.
type batch struct{ lo, hi [Batch]int32 }

// take selects the first n windows. It returns 0 if there are too few, or if one is not within a number of samples.
func (b *batch) take(lo, hi []int32, samples int) (n int) {
	n = min(len(lo), Batch)
	if n < minBatch || !Enabled() {
		return 0
	}

	for i := range Batch {
		from, to := lo[min(i, n-1)], hi[min(i, n-1)]
		if from < 0 || from > to || int(to) > samples {
			return 0
		}
		b.lo[i] = from
		b.hi[i] = to
	}
	return n
}

// PlainSums sets out[i] to the uncompensated sum of each of the first n windows. It requires a batch of windows that
// overlap, because it loads each sample once for all of them.
func PlainSums(out, v []float64, lo, hi []int32) (n int) {
	var b batch
	n = b.take(lo, hi, len(v))
	if n == 0 {
		return 0
	}

	maxLo, minHi := slices.Max(b.lo[:]), slices.Min(b.hi[:])
	if maxLo > minHi {
		return 0
	}

	var sums [Batch]float64
	plainSums(&sums, v, &b.lo, &b.hi, int(slices.Min(b.lo[:])), int(maxLo), int(minHi), int(slices.Max(b.hi[:])))
	return copy(out[:n], sums[:])
}

// Sums are compensated sums for a batch of windows, as accum.AddFinite computes them. If a total or its compensation is
// not finite, their bits are unspecified, and the caller must add up that window again.
type Sums struct {
	Totals, Compensations [Batch]float64
}

// OfValues computes the sums of the first n windows.
func (s *Sums) OfValues(v []float64, lo, hi []int32) (n int) {
	return s.compute(valueTerms, v, nil, lo, hi)
}

// OfProducts is like OfValues, but multiplies sample k of each window by weights[k].
func (s *Sums) OfProducts(v, weights []float64, lo, hi []int32) (n int) {
	return s.compute(productTerms, v, weights, lo, hi)
}

// OfDeviations computes the sums of the squared deviations from the mean for the first n windows, with Welford's
// algorithm as stdvar_over_time uses it.
func (s *Sums) OfDeviations(v []float64, lo, hi []int32) (n int) {
	return s.compute(deviationTerms, v, nil, lo, hi)
}

// terms specifies what is added to a sum for each sample.
type terms int

const (
	valueTerms terms = iota
	productTerms
	deviationTerms
)

// batchState is the state of a batch after the same number of samples of each window.
type batchState struct {
	sums Sums
	//lint:ignore U1000 Only the assembly uses it.
	means  Sums // for deviationTerms
	starts [Batch]int32
}

// compute advances all windows together, and stops at the end of each to save its sum. The lane of a finished window
// then reads the samples of the longest one, so that it stays within v.
func (s *Sums) compute(kind terms, v, weights []float64, lo, hi []int32) (n int) {
	var b batch
	n = b.take(lo, hi, len(v))
	if n == 0 {
		return 0
	}

	var lengths [Batch]int
	longest := 0
	for i := range lengths {
		lengths[i] = int(b.hi[i] - b.lo[i])
		if lengths[i] > lengths[longest] {
			longest = i
		}
	}

	state := batchState{starts: b.lo}
	for done := 0; ; {
		next := math.MaxInt
		for i, length := range &lengths {
			if length == done {
				s.Totals[i] = state.sums.Totals[i]
				s.Compensations[i] = state.sums.Compensations[i]
				state.starts[i] = b.lo[longest]
			} else if length > done {
				next = min(next, length)
			}
		}
		if next == math.MaxInt {
			return n
		}

		switch kind {
		case valueTerms:
			addValues(&state, v, done, next)
		case productTerms:
			addProducts(&state, v, weights[:next], done, next)
		case deviationTerms:
			addDeviations(&state, v, done, next)
		}
		done = next
	}
}
