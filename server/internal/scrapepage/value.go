package scrapepage

import (
	"bytes"
	"math"
	"strconv"

	"github.com/prometheus/prometheus/model/value"
)

// maxDigits is the length up to which every decimal integer fits in an int64.
const maxDigits = 18

// point is the value of a line and its optional timestamps.
type point struct {
	value   float64
	time    int64 // in Unix milliseconds
	start   int64 // as stored; 0 if there is none
	hasTime bool
}

// parsePoint parses the text after a line's labels and the space that follows them, without the newline. It accepts only
// the usual forms, and returns false for everything that Prometheus' parser must decide.
func parsePoint(text []byte, f format) (p point, ok bool) {
	number := text
	if space := bytes.IndexByte(text, ' '); space >= 0 {
		number = text[:space]
		p.hasTime = true
		p.time, ok = parseTime(text[space+1:], f)
		if !ok {
			return p, false
		}
	}
	p.value, ok = parseFloat(number)
	return p, ok
}

// parseTime parses milliseconds in the Prometheus format, and seconds in OpenMetrics.
func parseTime(text []byte, f format) (int64, bool) {
	if f == formatText {
		return parseDigits(text)
	}
	seconds, ok := parseFloat(text)
	return int64(seconds * 1000), ok && !math.IsNaN(seconds) && !math.IsInf(seconds, 0)
}

func parseDigits(text []byte) (n int64, ok bool) {
	if len(text) == 0 || len(text) > maxDigits {
		return 0, false
	}
	for _, c := range text {
		digit := c - '0'
		if digit > 9 {
			return 0, false
		}
		n = 10*n + int64(digit)
	}
	return n, true
}

func parseFloat(text []byte) (float64, bool) {
	if n, ok := parseDigits(text); ok {
		return float64(n), true // rounds to the nearest value, as strconv does
	}
	for _, c := range text {
		if c == '_' || c == 'p' || c == 'P' { // strconv accepts hexadecimal floats, and the formats do not
			return 0, false
		}
	}
	v, err := strconv.ParseFloat(asString(text), 64)
	if math.IsNaN(v) {
		v = math.Float64frombits(value.NormalNaN)
	}
	return v, err == nil
}
