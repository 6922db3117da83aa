//go:build !amd64 || purego

package simd

func unpack(dst []uint64, b []byte, width uint) { unpackGeneric(dst, b, width) }

func addShifted(dst []int64, xs []uint64, shift uint) { addShiftedGeneric(dst, xs, shift) }

func ramp(dst []int64, first, step int64) { rampGeneric(dst, first, step) }

func scale(dst []float64, xs []int64, divisor float64) { scaleGeneric(dst, xs, divisor) }

func accumulate(dst []float64, residuals []uint64, d *Deltas, divisor float64) {
	accumulateGeneric(dst, residuals, d, divisor)
}

func extreme(v []float64, maximum bool) float64 { return extremeGeneric(v, maximum) }
