package simd

// MaxWidth is the maximum width for Unpack. A load of 8 bytes includes such a value wherever it starts in the first byte.
const MaxWidth = 56

// Unpack fills dst with values of 1 to MaxWidth bits, which are packed in b without gaps, least significant bit first.
// b must contain all of them. Unpack is faster if more bytes follow.
func Unpack(dst []uint64, b []byte, width uint) { unpack(dst, b, width) }

// Ramp sets dst[i] to first + i*step. The arithmetic wraps.
func Ramp(dst []int64, first, step int64) { ramp(dst, first, step) }

// AddShifted adds xs[i] << shift to each dst[i]. xs must be at least as long as dst, and shift less than 64. The arithmetic
// wraps.
func AddShifted(dst []int64, xs []uint64, shift uint) { addShifted(dst, xs[:len(dst)], shift&63) }

// Scale sets dst[i] to float64(xs[i]) / divisor. xs must be at least as long as dst.
func Scale(dst []float64, xs []int64, divisor float64) { scale(dst, xs[:len(dst)], divisor) }

// Deltas describes a column of integers that is stored as differences. The arithmetic wraps.
type Deltas struct {
	First int64
	// The difference for a residual r is (r + Base) << Shift. If Zigzag is set, r is zigzag-decoded first.
	Base   int64
	Shift  uint // 0 to 63
	Zigzag bool
}

// Accumulate restores a column of integers from its residuals, and converts it as Scale does. dst must not be empty,
// and there must be a residual for each of its elements except the first.
func Accumulate(dst []float64, residuals []uint64, d *Deltas, divisor float64) {
	accumulate(dst, residuals[:len(dst)-1], d, divisor)
}

// Extreme returns the minimum or maximum as Prometheus does: the first of equal values, and NaN only if there is no
// other value. v must not be empty.
func Extreme(v []float64, maximum bool) float64 { return extreme(v, maximum) }
