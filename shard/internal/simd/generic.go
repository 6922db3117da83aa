package simd

import (
	"encoding/binary"
	"math"
)

func unpackGeneric(dst []uint64, b []byte, width uint) {
	loadable := 0 // values that have 8 bytes from their first byte on
	if len(b) >= 8 {
		loadable = min(len(dst), ((len(b)-8)*8+7)/int(width)+1)
	}
	unpackFrom(dst[:loadable], b, 0, width)
	if loadable == len(dst) {
		return
	}

	// The other values are in the last bytes, so they are decoded from a padded copy.
	bit := uint(loadable) * width
	var tail [16]byte
	copy(tail[:8], b[bit>>3:])
	unpackFrom(dst[loadable:], tail[:], bit&7, width)
}

// unpackFrom decodes values from a bit position on. It must be possible to load 8 bytes at each value.
func unpackFrom(dst []uint64, b []byte, bit, width uint) {
	mask := uint64(1)<<width - 1
	switch width &= 63; { // the mask saves a range check in each shift
	case width <= 14:
		for ; len(dst) >= 4; dst = dst[4:] {
			w := binary.LittleEndian.Uint64(b[bit>>3:]) >> (bit & 7)
			dst[0] = w & mask
			w >>= width
			dst[1] = w & mask
			w >>= width
			dst[2] = w & mask
			w >>= width
			dst[3] = w & mask
			bit += 4 * width
		}
	case width <= 28:
		for ; len(dst) >= 2; dst = dst[2:] {
			w := binary.LittleEndian.Uint64(b[bit>>3:]) >> (bit & 7)
			dst[0] = w & mask
			dst[1] = w >> width & mask
			bit += 2 * width
		}
	}
	for i := range dst {
		dst[i] = binary.LittleEndian.Uint64(b[bit>>3:]) >> (bit & 7) & mask
		bit += width
	}
}

func rampGeneric(dst []int64, x, step int64) {
	for ; len(dst) > 4; dst = dst[4:] {
		dst[0], dst[1], dst[2], dst[3] = x, x+step, x+2*step, x+3*step
		x += 4 * step
	}
	for i := range dst {
		dst[i] = x
		x += step
	}
}

func scaleGeneric(dst []float64, xs []int64, divisor float64) {
	dst = dst[:len(xs)]
	if divisor == 1 {
		for i, x := range xs {
			dst[i] = float64(x)
		}
		return
	}

	for i, x := range xs {
		dst[i] = float64(x) / divisor
	}
}

func accumulateGeneric(dst []float64, residuals []uint64, d *Deltas, divisor float64) {
	x, base, shift, zigzag := d.First, d.Base, d.Shift&63, d.Zigzag
	dst[0] = float64(x) / divisor

	dst = dst[1:][:len(residuals)]
	divides := divisor != 1
	for i, r := range residuals {
		if zigzag {
			r = r>>1 ^ -(r & 1)
		}
		x += (int64(r) + base) << shift

		v := float64(x)
		if divides {
			v /= divisor
		}
		dst[i] = v
	}
}

func extremeGeneric(v []float64, maximum bool) float64 {
	for len(v) > 1 && math.IsNaN(v[0]) {
		v = v[1:]
	}

	m := v[0]
	if maximum {
		for _, x := range v {
			if x > m {
				m = x
			}
		}
		return m
	}

	for _, x := range v {
		if x < m {
			m = x
		}
	}
	return m
}

func addShiftedGeneric(dst []int64, xs []uint64, shift uint) {
	for i, x := range xs {
		dst[i] += int64(x << shift)
	}
}
