package openmetrics

import (
	"math"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/server/internal/decimal"
)

// ParseFloat parses the value of a sample or an exemplar. Every NaN has the bits of value.NormalNaN.
func ParseFloat(text string) (v float64, ok bool) {
	if v, size, ok := decimal.LeadingFloat(text); size == len(text) {
		return v, ok
	}
	if strings.ContainsAny(text, "pP_") { // strconv accepts hexadecimal floats, and the formats do not.
		return 0, false
	}

	v, err := strconv.ParseFloat(text, 64)
	if math.IsNaN(v) {
		v = math.Float64frombits(value.NormalNaN)
	}
	return v, err == nil
}

// ParseSeconds parses a timestamp of OpenMetrics, and returns it in milliseconds.
func ParseSeconds(text string) (ms int64, ok bool) {
	seconds, ok := ParseFloat(text)
	return int64(seconds * 1000), ok && !math.IsNaN(seconds) && !math.IsInf(seconds, 0)
}

// ParseMilliseconds parses a timestamp of the Prometheus text format, which has no sign.
func ParseMilliseconds(text string) (ms int64, ok bool) {
	ms, size, ok := decimal.LeadingInt(text)
	return ms, ok && size == len(text) && text[0] != '-'
}
