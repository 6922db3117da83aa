package decimal

import (
	"encoding/binary"
	"math"
	"strconv"
	"unsafe"
)

// maxDigits is the number of digits that always fit in a uint64.
const maxDigits = 19

// powersOfTen has those that a float64 represents exactly. It is never modified.
var powersOfTen = [...]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22}

// ParseFloat is strconv.ParseFloat for 64 bits.
func ParseFloat(s string) (float64, error) {
	if v, size, ok := LeadingFloat(s); ok && size == len(s) {
		return v, nil
	}
	return strconv.ParseFloat(s, 64)
}

// LeadingFloat parses the longest start of s that has the form -?\d+(\.\d+)?([eE][-+]?\d+)?, and returns its size in bytes.
// ok is false if there is none, or if the number is too large for a float64.
func LeadingFloat(s string) (v float64, size int, ok bool) {
	start := signSize(s)
	mantissa, end := addDigits(0, s, start)
	digits := end - start
	if digits == 0 {
		return 0, 0, false
	}

	exponent := 0
	if end+1 < len(s) && s[end] == '.' && isDigit(s[end+1]) {
		fraction := end + 1
		mantissa, end = addDigits(mantissa, s, fraction)
		exponent = fraction - end
		digits -= exponent
	}
	if end < len(s) && s[end]|0x20 == 'e' {
		written, size := leadingExponent(s[end:])
		exponent += written
		end += size
	}

	// One operation on two exact floats is rounded correctly (Clinger, 1990). So is the conversion of an integer.
	isExact := mantissa <= 1<<53 && max(exponent, -exponent) < len(powersOfTen)
	if digits > maxDigits || exponent != 0 && !isExact {
		v, err := strconv.ParseFloat(s[:end], 64)
		return v, end, err == nil
	}

	v = float64(mantissa)
	if exponent < 0 {
		v /= powersOfTen[-exponent]
	} else if exponent > 0 {
		v *= powersOfTen[exponent]
	}
	if start > 0 {
		v = -v
	}
	return v, end, true
}

// leadingExponent parses the exponent at the start of s, which is an e. Its size is 0 if it has no digits.
func leadingExponent(s string) (exponent, size int) {
	start := 1
	if len(s) > 1 && (s[1] == '+' || s[1] == '-') {
		start++
	}

	n, end := addDigits(0, s, start)
	switch {
	case end == start:
		return 0, 0
	case end-start > 4: // It may have overflowed, and is out of range for powersOfTen unless it has leading zeros.
		return math.MaxInt16, end
	case s[1] == '-':
		return -int(n), end
	}
	return int(n), end
}

// LeadingInt parses the longest start of s that has the form -?\d+, and returns its size in bytes. ok is false if there is
// none, or if the number is too large for an int64.
func LeadingInt(s string) (n int64, size int, ok bool) {
	start := signSize(s)
	magnitude, end := addDigits(0, s, start)
	switch {
	case end == start:
		return 0, 0, false
	case end-start > maxDigits || magnitude > math.MaxInt64:
		n, err := strconv.ParseInt(s[:end], 10, 64)
		return n, end, err == nil
	case start > 0:
		return -int64(magnitude), end, true
	}
	return int64(magnitude), end, true
}

func signSize(s string) int {
	if s != "" && s[0] == '-' {
		return 1
	}
	return 0
}

func isDigit(c byte) bool { return c-'0' <= 9 }

// addDigits continues the number n with the digits from s[i] on, and returns their end. The result can overflow.
func addDigits(n uint64, s string, i int) (_ uint64, end int) {
	for b := unsafe.Slice(unsafe.StringData(s), len(s)); i+8 <= len(b); i += 8 {
		w := binary.LittleEndian.Uint64(b[i:]) ^ zeroDigits
		if (w|(w+0x0606060606060606))&0xf0f0f0f0f0f0f0f0 != 0 { // A byte is above 9.
			break
		}

		// This is the inverse of eightDigits.
		w = (w*10 + w>>8) & 0x00ff00ff00ff00ff
		w = (w*100 + w>>16) & 0x0000ffff0000ffff
		n = n*1e8 + (w*1e4+w>>32)&0xffffffff
	}

	for ; i < len(s) && isDigit(s[i]); i++ {
		n = 10*n + uint64(s[i]-'0')
	}
	return n, i
}
