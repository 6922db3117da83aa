package promjson

import (
	"math"
	"strconv"

	"github.com/strandline-db/strandline/server/internal/decimal"
)

// AppendTime writes milliseconds as seconds, without going through a float.
func AppendTime(b []byte, t int64) []byte {
	ms := uint64(t)
	if t < 0 {
		b = append(b, '-')
		ms = -ms
	}
	b = decimal.AppendUint(b, ms/1000)
	if f := ms % 1000; f != 0 {
		b = append(b, '.', '0'+byte(f/100), '0'+byte(f/10%10), '0'+byte(f%10))
	}
	return b
}

// AppendFloat writes a value as a string. Very small and very large values have an exponent.
func AppendFloat(b []byte, f float64) []byte {
	b = append(b, '"')
	if abs := math.Abs(f); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
		b = strconv.AppendFloat(b, f, 'e', -1, 64)
	} else {
		b = decimal.AppendFixed(b, f)
	}
	return append(b, '"')
}
