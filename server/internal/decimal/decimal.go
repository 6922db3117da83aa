package decimal

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"
)

// zeroDigits turns the result of eightDigits into text.
const zeroDigits = 0x3030303030303030

// AppendFixed is strconv.AppendFloat with the format 'f' and the shortest precision.
func AppendFixed(b []byte, f float64) []byte {
	if abs := math.Abs(f); abs < 1<<53 {
		if integer := int64(abs); float64(integer) == abs {
			return AppendUint(appendSign(b, f), uint64(integer))
		}
		if abs >= 1e-6 {
			if digits, decimals, ok := shortestDecimal(abs); ok {
				return appendDecimal(appendSign(b, f), digits, decimals)
			}
		}
	}
	return strconv.AppendFloat(b, f, 'f', -1, 64)
}

// AppendGeneral is strconv.AppendFloat with the format 'g' and the shortest precision.
func AppendGeneral(b []byte, f float64) []byte {
	switch abs := math.Abs(f); {
	case abs == 0 || 1e-4 <= abs && abs < 1e6:
		return AppendFixed(b, f)
	case 1e6 <= abs && abs < 1<<53:
		return appendScientific(appendSign(b, f), abs)
	}
	return strconv.AppendFloat(b, f, 'g', -1, 64)
}

// appendScientific writes a number from 10 to 2^53 with an exponent, by moving the point of its fixed form.
func appendScientific(b []byte, f float64) []byte {
	start := len(b)
	b = AppendFixed(b, f)

	integerDigits := bytes.IndexByte(b[start:], '.')
	if integerDigits < 0 {
		integerDigits = len(b) - start
		b = append(b, '.')
	}
	copy(b[start+2:], b[start+1:start+integerDigits])
	b[start+1] = '.'

	for b[len(b)-1] == '0' {
		b = b[:len(b)-1]
	}
	if b[len(b)-1] == '.' {
		b = b[:len(b)-1]
	}

	exponent := byte(integerDigits - 1)
	return append(b, 'e', '+', '0'+exponent/10, '0'+exponent%10)
}

// AppendInt is strconv.AppendInt in base 10.
func AppendInt(b []byte, i int64) []byte {
	if i < 0 {
		return AppendUint(append(b, '-'), -uint64(i))
	}
	return AppendUint(b, uint64(i))
}

// AppendInts appends integers with commas between them. It is fastest for ascending timestamps, whose leading digits
// rarely change.
func AppendInts(b []byte, list []int64) []byte {
	var prefix [16]byte // a comma, and the digits before the last eight
	prefixSize, prefixValue := 0, int64(0)

	for i, n := range list {
		switch {
		case i == 0:
			b = AppendInt(b, n)
		case n < 1e8:
			b = AppendInt(append(b, ','), n)
		default:
			if n/1e8 != prefixValue {
				prefixValue = n / 1e8
				prefixSize = copy(prefix[:], AppendInt(append(b, ','), prefixValue)[len(b):])
			}
			b = append(b, prefix[:]...)[:len(b)+prefixSize]
			b = binary.LittleEndian.AppendUint64(b, eightDigits(uint64(n%1e8))|zeroDigits)
		}
	}
	return b
}

func appendSign(b []byte, f float64) []byte {
	if math.Signbit(f) {
		return append(b, '-')
	}
	return b
}

// powersOfFive is never modified.
var powersOfFive = func() (powers [23]uint64) {
	powers[0] = 1
	for i := 1; i < len(powers); i++ {
		powers[i] = 5 * powers[i-1]
	}
	return powers
}()

// shortestDecimal returns the number that strconv prints for f, as digits / 10^decimals. f must be at least 1e-6
// and not an integer. ok is false for powers of two and for ties, which need special rounding.
//
// It follows Giulietti's Schubfach method: f is scaled so that the interval of the numbers that round to it is
// between 1 and 10 wide. The shortest decimal is then the only multiple of 10 in the interval or, if there is
// none, the nearest integer. In this range, 128 bits hold the scaled value exactly.
func shortestDecimal(f float64) (digits uint64, decimals int, ok bool) {
	const mantissaBits, exponentBias = 52, 1023
	fraction := math.Float64bits(f) & (1<<mantissaBits - 1)
	fractionBits := exponentBias + mantissaBits - int(math.Float64bits(f)>>mantissaBits)
	decimals = fractionBits*78913>>18 + 1 // 78913 / 2^18 approximates log10(2)

	// The scaled value is digits + rest/one, and the interval is width/one wide.
	shift := uint(fractionBits-decimals) & 63
	one, width := uint64(1)<<shift, powersOfFive[decimals]
	high, low := bits.Mul64(fraction|1<<mantissaBits, width)
	digits = high<<(64-shift) | low>>shift
	rest := low & (one - 1)
	if fraction == 0 || 2*rest == one {
		return 0, 0, false
	}

	// width is odd, so no integer is exactly at an end of the interval.
	last := digits % 10
	aboveMultiple := last*one + rest
	switch {
	case 2*aboveMultiple < width:
		digits -= last
	case 2*(10*one-aboveMultiple) < width:
		digits += 10 - last
	default:
		digits += 2 * rest >> shift
	}
	return digits, decimals, true
}

// appendDecimal writes a result of shortestDecimal without trailing zeros.
func appendDecimal(b []byte, digits uint64, decimals int) []byte {
	var text [24]byte
	first, second, third := digits/1e16<<56, eightDigits(digits/1e8%1e8), eightDigits(digits%1e8)
	binary.LittleEndian.PutUint64(text[0:], first|zeroDigits)
	binary.LittleEndian.PutUint64(text[8:], second|zeroDigits)
	binary.LittleEndian.PutUint64(text[16:], third|zeroDigits)
	trailingZeros := bits.LeadingZeros64(third) / 8
	if third == 0 {
		trailingZeros += bits.LeadingZeros64(second) / 8
	}
	start := 8 // there are 16 or 17 digits
	if first != 0 {
		start = 7
	}
	point := len(text) - decimals
	b = append(b, text[min(start, point-1):point]...)
	b = append(b, '.')
	return append(b, text[point:len(text)-trailingZeros]...)
}

// AppendUint is strconv.AppendUint in base 10.
func AppendUint(b []byte, u uint64) []byte {
	if u >= 1e8 {
		return binary.LittleEndian.AppendUint64(AppendUint(b, u/1e8), eightDigits(u%1e8)|zeroDigits)
	}
	w := eightDigits(u)
	zeros := bits.TrailingZeros64(w|1<<56) / 8
	b = binary.LittleEndian.AppendUint64(b, (w|zeroDigits)>>(8*zeros))
	return b[:len(b)-zeros]
}

// eightDigits returns the digits of a number below 1e8 in the bytes of a word. The lowest byte has the first digit.
func eightDigits(u uint64) uint64 {
	w := u/1e4 | u%1e4<<32
	q := w * 10486 >> 20 & 0x7f0000007f // both halves divided by 100
	w = q | (w-100*q)<<16
	q = w * 103 >> 10 & 0xf000f000f000f // all quarters divided by 10
	return q | (w-10*q)<<8
}
