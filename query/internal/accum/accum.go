package accum

import (
	"math"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/util/kahansum"

	"github.com/strandline-db/strandline/query/internal/simd"
)

// Sum is a compensated (Kahan-Neumaier) sum. The zero value is an empty sum.
type Sum struct {
	Total        float64
	Compensation float64 // the accumulated rounding error of Total
}

// Add returns s with v added.
func (s Sum) Add(v float64) Sum {
	total, compensation := kahansum.Inc(v, s.Total, s.Compensation)
	return Sum{total, compensation}
}

// Merge returns the sum of two partial sums.
func (s Sum) Merge(other Sum) Sum {
	s = s.Add(other.Total)
	if !math.IsInf(s.Total, 0) {
		s.Compensation += other.Compensation
	}
	return s
}

// Value returns the result of the sum.
func (s Sum) Value() float64 { return s.Total + s.Compensation }

// Mean returns the average of the n values in the sum, provided that it has not overflowed.
func (s Sum) Mean(n float64) float64 { return s.Total/n + s.Compensation/n }

// AddColumn is Sum.Add for all steps of a series: it adds vals[i] to the sum stored in totals[i]
// and compensations[i]. A stale marker means no value in vals, and an empty sum in totals.
// It reports whether adding a finite value made a finite sum infinite.
func AddColumn(totals, compensations, vals []float64) (overflowed bool) {
	totals, compensations = totals[:len(vals)], compensations[:len(vals)]
	for i := simd.AddColumn(totals, compensations, vals); i < len(vals); i++ {
		v, total := vals[i], totals[i]
		t, c := AddFinite(v, total, compensations[i])
		switch {
		case c*0 == 0: // c is finite, so v, total and t are too
		case value.IsStaleNaN(v):
			continue
		case value.IsStaleNaN(total):
			t, c = v, compensations[i]
		default:
			t, c = kahansum.Inc(v, total, compensations[i])
			overflowed = overflowed || math.IsInf(t, 0) && IsFinite(v) && IsFinite(total)
		}
		totals[i] = t
		compensations[i] = c
	}
	return overflowed
}

// AddFinite is the branch-free form of Sum.Add for inner loops (Knuth, TAOCP 4.2.2, theorem B). Its
// results are the same if both are finite. Otherwise the caller must repeat the step with Sum.Add.
func AddFinite(v, total, compensation float64) (float64, float64) {
	// The conversions prevent the compiler from fusing operations, which would change the rounding. That includes a
	// product that the caller passes as v.
	v = float64(v)
	t := float64(total + v)
	b := float64(t - total)
	return t, compensation + float64(float64(total-float64(t-b))+float64(v-b))
}

// IsFinite reports whether v is neither infinite nor NaN.
func IsFinite(v float64) bool { return math.Abs(v) <= math.MaxFloat64 }

// Min returns the minimum after v is added to a group whose minimum is current. Unlike the built-in
// min, it prefers any number to NaN and keeps the first of 0 and -0.
func Min(current, v float64) float64 {
	if v < current || math.IsNaN(current) {
		return v
	}
	return current
}

// Max is the counterpart of Min.
func Max(current, v float64) float64 {
	if v > current || math.IsNaN(current) {
		return v
	}
	return current
}
