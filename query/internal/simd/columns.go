package simd

import "unsafe"

const (
	lanes   = 4       // values in a register
	signBit = 1 << 63 // flipping it reverses the order of floats
)

// useFor reports whether the assembly is available, and n values fill a register.
func useFor(n int) bool { return n >= lanes && Enabled() }

// Equal is slices.Equal, but uses the vectorized comparison of the Go runtime, which all platforms have.
func Equal(a, b []int64) bool { return asString(a) == asString(b) }

func asString(s []int64) string {
	return unsafe.String((*byte)(unsafe.Pointer(unsafe.SliceData(s))), 8*len(s))
}

// SkipPresent returns an n such that v[:n] has no stale marker. Unless Enabled is false, n is less than 8 before the
// first marker, or before the end if there is none.
func SkipPresent(v []float64) int {
	if !useFor(len(v)) {
		return 0
	}
	return skipPresent(v)
}

// SkipRising returns an n such that v[i+1] < v[i] is false for all i < n. It is as close as the result of SkipPresent.
func SkipRising(v []float64) int {
	if !useFor(len(v)) {
		return 0
	}
	return skipRising(v)
}

// CountChanges returns the number of i < pairs for which v[i] and v[i+1] differ, and are not both NaN.
func CountChanges(v []float64) (changes, pairs int) {
	if !useFor(len(v) - 1) {
		return 0, 0
	}
	return countChanges(v)
}

// BitRange returns the value of the lowest bit that is set in any of the first n values, and their largest magnitude. If
// that is 0, lowest is infinite. BitRange stops before a value that is not finite.
func BitRange(v []float64) (lowest, largest float64, n int) {
	if !useFor(len(v)) {
		return 0, 0, 0
	}
	return bitRange(v)
}

// AddColumn is accum.AddColumn for the first n values. It stops before a sum that is not finite.
func AddColumn(totals, compensations, vals []float64) (n int) {
	if !useFor(len(vals)) {
		return 0
	}
	return addColumn(totals[:len(vals)], compensations[:len(vals)], vals)
}

// CountColumn increments counts[i] for each of the first n steps that has a value. A missing count is 0.
func CountColumn(counts, vals []float64) (n int) {
	if !useFor(len(vals)) {
		return 0
	}
	return countColumn(counts[:len(vals)], vals)
}

// MinColumn sets into[i] to accum.Min(into[i], vals[i]) for each of the first n steps that has a value.
func MinColumn(into, vals []float64) (n int) {
	if !useFor(len(vals)) {
		return 0
	}
	return extremeColumn(into[:len(vals)], vals, signBit)
}

// MaxColumn is the counterpart of MinColumn.
func MaxColumn(into, vals []float64) (n int) {
	if !useFor(len(vals)) {
		return 0
	}
	return extremeColumn(into[:len(vals)], vals, 0)
}
