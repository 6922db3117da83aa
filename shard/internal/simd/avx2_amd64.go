//go:build !purego

package simd

import (
	"math"
	"slices"

	"golang.org/x/sys/cpu"
)

const (
	lanes = 4 // 64-bit values in a register

	// maxPairWidth is the maximum width at which a load of 8 bytes includes two values.
	maxPairWidth = MaxWidth / 2
)

// useAVX2 reports whether the assembly can process n values. All of it requires at least one full register.
func useAVX2(n int) bool { return n >= lanes && cpu.X86.HasAVX2 }

func unpack(dst []uint64, b []byte, width uint) {
	complete := len(dst)*int(width) <= 8*len(b)
	if !useAVX2(len(dst)) || width > maxPairWidth || !complete {
		unpackGeneric(dst, b, width)
		return
	}

	if len(b) < 8 {
		var padded [8]byte
		copy(padded[:], b)
		b = padded[:]
	}
	unpackAVX2(dst, b, width)
}

func ramp(dst []int64, first, step int64) {
	if useAVX2(len(dst)) {
		rampAVX2(dst, first, step)
	} else {
		rampGeneric(dst, first, step)
	}
}

func addShifted(dst []int64, xs []uint64, shift uint) {
	done := 0
	if useAVX2(len(dst)) {
		done = len(dst) - len(dst)%lanes
		addShiftedAVX2(dst[:done], xs, shift)
	}
	addShiftedGeneric(dst[done:], xs[done:], shift)
}

func scale(dst []float64, xs []int64, divisor float64) {
	if useAVX2(len(dst)) {
		scaleAVX2(dst, xs, divisor)
	} else {
		scaleGeneric(dst, xs, divisor)
	}
}

func accumulate(dst []float64, residuals []uint64, d *Deltas, divisor float64) {
	if useAVX2(len(residuals)) {
		accumulateAVX2(dst, residuals, d, divisor)
	} else {
		accumulateGeneric(dst, residuals, d, divisor)
	}
}

func extreme(v []float64, maximum bool) float64 {
	if !useAVX2(len(v)) || math.IsNaN(v[0]) {
		return extremeGeneric(v, maximum)
	}

	var flip uint64
	if !maximum {
		flip = 1 << 63
	}
	m := maxAVX2(v, flip)

	// Only 0 and -0 are equal and have different bits.
	if m == 0 {
		return v[slices.Index(v, 0)]
	}
	return m
}

// unpackAVX2 requires a width of at most maxPairWidth, and at least 8 bytes.
//
//go:noescape
func unpackAVX2(dst []uint64, b []byte, width uint)

//go:noescape
func rampAVX2(dst []int64, first, step int64)

// addShiftedAVX2 requires a length that is a multiple of lanes.
//
//go:noescape
func addShiftedAVX2(dst []int64, xs []uint64, shift uint)

//go:noescape
func scaleAVX2(dst []float64, xs []int64, divisor float64)

//go:noescape
func accumulateAVX2(dst []float64, residuals []uint64, d *Deltas, divisor float64)

// maxAVX2 returns the maximum, or the minimum if flip is the sign bit. It ignores NaNs, but v[0] must be a number.
//
//go:noescape
func maxAVX2(v []float64, flip uint64) float64
