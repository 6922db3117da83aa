package textfile

import (
	"strings"

	"github.com/strandline-db/strandline/server/internal/decimal"
)

// ParseNumber parses the number in a cell, whose decimal separator is a point or a comma. It may have thousands separators and
// an exponent.
func ParseNumber(s string, separator byte) (float64, bool) {
	// Most cells need no conversion.
	v, size, ok := decimal.LeadingFloat(s)
	if size == len(s) && (separator == '.' || !strings.Contains(s, ".")) {
		return v, ok
	}

	plain, ok := appendPlainNumber(make([]byte, 0, 32), s, separator)
	if !ok {
		return 0, false
	}
	v, err := decimal.ParseFloat(string(plain))
	return v, err == nil
}

// appendPlainNumber appends a number without thousands separators and with a decimal point. ok is false if the text cannot be one.
func appendPlainNumber(plain []byte, s string, separator byte) (_ []byte, ok bool) {
	if rest, ok := strings.CutPrefix(s, "\u2212"); ok {
		plain = append(plain, '-')
		s = rest
	} else if s != "" && (s[0] == '-' || s[0] == '+') {
		plain = append(plain, s[0])
		s = s[1:]
	}

	var thousands rune
	digits, rest := 0, "" // digits are counted since the last separator
	for i, r := range s {
		if r >= '0' && r <= '9' {
			plain = append(plain, byte(r))
			digits++
			continue
		}
		if r == rune(separator) || !strings.ContainsRune(",. '\u2019\u00a0\u202f\u2009", r) {
			rest = s[i:]
			break
		}

		isFirst := thousands == 0
		if isFirst && (digits == 0 || digits > 3 || s[0] == '0') || !isFirst && (digits != 3 || r != thousands) {
			return nil, false
		}
		thousands = r
		digits = 0
	}
	if thousands != 0 && digits != 3 {
		return nil, false
	}

	if rest != "" && rest[0] == separator {
		plain = append(plain, '.')
		rest = rest[1:]
	}
	for _, c := range []byte(rest) {
		if (c < '0' || c > '9') && c != 'e' && c != 'E' && c != '+' && c != '-' {
			return nil, false
		}
	}
	return append(plain, rest...), true
}
