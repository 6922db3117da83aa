package filedata

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/textfile"
)

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func allDigits(s string) bool {
	for i := range len(s) {
		if !isDigit(s[i]) {
			return false
		}
	}
	return s != ""
}

// isLongNumber reports whether a cell has only digits, and so many that a float cannot distinguish it from its neighbors.
func isLongNumber(s string) bool {
	const maxExact = "9007199254740992" // 2^53
	s = strings.TrimLeft(s, "0")
	return (len(s) > len(maxExact) || len(s) == len(maxExact) && s > maxExact) && allDigits(s)
}

// anyNumber parses a number with either decimal separator.
func anyNumber(s string) (float64, bool) {
	if v, ok := textfile.ParseNumber(s, '.'); ok {
		return v, true
	}
	return textfile.ParseNumber(s, ',')
}

// impliedDecimal returns the decimal separator if s is a number with only one of them, and otherwise 0.
func impliedDecimal(s string) byte {
	_, point := textfile.ParseNumber(s, '.')
	_, comma := textfile.ParseNumber(s, ',')
	switch {
	case point == comma:
		return 0
	case point:
		return '.'
	}
	return ','
}

// specialValue parses NaN, the infinities and the staleness marker. An export puts an apostrophe before a sign.
func specialValue(s string) (float64, bool) {
	switch strings.ToLower(strings.TrimPrefix(s, "'")) {
	case "nan":
		return math.NaN(), true
	case "inf", "+inf", "infinity", "+infinity", "∞":
		return math.Inf(1), true
	case "-inf", "-infinity", "-∞":
		return math.Inf(-1), true
	case ingest.CSVStaleMarker:
		return math.Float64frombits(value.StaleNaN), true
	}
	return 0, false
}

// isMissing reports whether a cell is a placeholder for a missing value.
func isMissing(s string) bool {
	switch strings.ToLower(s) {
	case "-", "--", "–", "—", "na", "n/a", "#n/a", "#nv", "null", "none", "undefined", `\n`, "[n/a]", "[not supported]":
		return true
	}
	return isUnknown(s)
}

// isUnknown reports whether a cell is one of the states that Home Assistant records instead of a value.
func isUnknown(s string) bool {
	return strings.EqualFold(s, "unknown") || strings.EqualFold(s, "unavailable")
}

// markers are the values of --missing-values.
type markers []string

// match reports whether a cell is a marker, or the same number in another notation, such as -999,0 for -999.
// A decimal separator of 0 stands for either.
func (m markers) match(cell string, decimal byte) bool {
	return slices.ContainsFunc(m, func(marker string) bool {
		want, isNumber := anyNumber(marker)
		point, isPoint := textfile.ParseNumber(cell, cmp.Or(decimal, '.'))
		comma, isComma := textfile.ParseNumber(cell, cmp.Or(decimal, ','))
		return strings.EqualFold(strings.TrimSpace(marker), cell) || isNumber && (isPoint && point == want || isComma && comma == want)
	})
}

func isHistogram(s string) bool { return strings.HasPrefix(s, "{{") && strings.HasSuffix(s, "}}") }

// valueParser parses the cells of value columns.
type valueParser struct {
	decimal byte // 0 if the file has not shown it
	// preferPoint reads 1.234 as a fraction if decimal is 0. This is the rule in comma-separated files.
	preferPoint bool
	markers     markers
}

// parse returns the value of a cell that is not empty. ok is false if the value is missing.
func (p valueParser) parse(s string) (_ sample, ok bool, _ error) {
	if p.markers.match(s, p.decimal) {
		return sample{}, false, nil
	}
	if v, ok, err := p.number(s); ok || err != nil {
		return sample{v: v}, ok, err
	}
	if v, ok := specialValue(s); ok {
		return sample{v: v}, true, nil
	}
	switch {
	case isMissing(s):
		return sample{}, false, nil
	case strings.EqualFold(s, "true"):
		return sample{v: 1}, true, nil
	case strings.EqualFold(s, "false"):
		return sample{}, true, nil
	case isHistogram(s):
		x, err := parseHistogram(s)
		return x, err == nil, err
	}
	if _, ok := anyNumber(s); ok {
		return sample{}, false, fmt.Errorf("%.60q is not a number with a %s; --decimal sets the separator", s, decimalName(p.decimal))
	}
	if spreadsheetError.MatchString(s) {
		return sample{}, false, fmt.Errorf("%.60q is a spreadsheet error: correct or clear the cell, and save the file again", s)
	}
	return sample{}, false, fmt.Errorf("%.60q is %w; if it marks a missing value, specify it in --missing-values", s, errNotNumber)
}

var errNotNumber = errors.New("not a number")

func (p valueParser) number(s string) (v float64, ok bool, err error) {
	if p.decimal != 0 {
		v, ok = textfile.ParseNumber(s, p.decimal)
		return v, ok, nil
	}
	point, isPoint := textfile.ParseNumber(s, '.')
	if isPoint && !strings.Contains(s, ",") && (p.preferPoint || !strings.Contains(s, ".")) {
		return point, true, nil
	}
	comma, isComma := textfile.ParseNumber(s, ',')
	switch {
	case isPoint && isComma:
		return 0, false, needsFlag(choice{"decimal", "point"}, "%.60q is ambiguous: specify --decimal point to read it as %v, or --decimal comma to read it as %v", s, point, comma)
	case isPoint:
		return point, true, nil
	}
	return comma, isComma, nil
}

func decimalName(c byte) string {
	if c == ',' {
		return "decimal comma"
	}
	return "decimal point"
}

// maxBuckets is the limit of ingest.CSVEncoder. Compacting the buckets takes quadratic time.
const maxBuckets = 16384

// parseHistogram parses the notation of ingest.CSVEncoder.
func parseHistogram(s string) (sample, error) {
	// The notation can also repeat a histogram any number of times, which a cell must not do. The lexer
	// takes quadratic time for a long word.
	if strings.Count(s, "{") != 2 || strings.Count(s, "}") != 2 || slices.ContainsFunc(strings.Fields(s), func(word string) bool { return len(word) > 100 }) {
		return sample{}, fmt.Errorf("%.60q is not a single native histogram", s)
	}
	_, values, err := parser.NewParser(parser.Options{}).ParseSeriesDesc("{} " + s)
	if err != nil || len(values) != 1 || values[0].Histogram == nil {
		return sample{}, fmt.Errorf("%.60q is not a valid native histogram", s)
	}
	if err := values[0].Histogram.Validate(); err != nil {
		return sample{}, fmt.Errorf("%.60q is not a valid native histogram: %w", s, err)
	}
	if n := len(values[0].Histogram.PositiveBuckets) + len(values[0].Histogram.NegativeBuckets); n > maxBuckets {
		return sample{}, fmt.Errorf("the native histogram has %d buckets, and the maximum in CSV is %d: use JSON lines", n, maxBuckets)
	}
	return sample{h: values[0].Histogram.Compact(0)}, nil
}
