package ingest

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/decimal"
)

// A plain line has only labels, values and timestamps, in that order and without spaces. Nearly all lines of an export
// are plain, so this file handles them without encoding/json, which scans each number several times.
const (
	plainMetric     = `{"metric":`
	plainValues     = `,"values":`
	plainTimestamps = `,"timestamps":`
)

func (l *jsonLine) isPlain() bool {
	return len(l.Starts)+len(l.Histograms)+len(l.Exemplars) == 0 && l.Downsampled == nil && l.Temporality == "" && l.SampleTemporality == ""
}

// appendPlain appends the result of json.Marshal for a plain line, and a newline. It writes ls in place of l.Metric.
func (l *jsonLine) appendPlain(b []byte, ls labels.Labels) ([]byte, error) {
	const perLine, perLabel, perSample = 64, 4, 26 // typical sizes in bytes
	b = slices.Grow(b, perLine+int(ls.ByteSize())+perLabel*ls.Len()+perSample*len(l.Values))
	b, err := appendMetric(append(b, plainMetric...), ls)
	if err != nil {
		return nil, err
	}

	b = append(b, plainValues...)
	b = l.Values.appendTo(b)
	b = append(b, plainTimestamps+"["...)
	b = decimal.AppendInts(b, l.Timestamps)
	return append(b, "]}\n"...), nil
}

// appendMetric appends the result of json.Marshal for a map of the labels.
func appendMetric(b []byte, ls labels.Labels) ([]byte, error) {
	start, escaped := len(b), false
	b = append(b, '{')
	ls.Range(func(l labels.Label) {
		escaped = escaped || mayNeedEscapes(l.Name) || mayNeedEscapes(l.Value)
		if len(b) > start+1 {
			b = append(b, ',')
		}
		b = append(b, '"')
		b = append(b, l.Name...)
		b = append(b, `":"`...)
		b = append(b, l.Value...)
		b = append(b, '"')
	})
	if !escaped {
		return append(b, '}'), nil
	}

	metric, err := json.Marshal(ls.Map())
	return append(b[:start], metric...), err
}

// mayNeedEscapes returns false if encoding/json writes each byte of s unchanged.
func mayNeedEscapes(s string) bool {
	for i := range len(s) {
		switch c := s[i]; c {
		case '"', '\\', '<', '>', '&':
			return true
		default:
			if c < ' ' || c >= utf8.RuneSelf {
				return true
			}
		}
	}
	return false
}

// readPlainLine decodes a plain line of valid UTF-8 that has no escapes and only finite values. ok is false for any other.
func readPlainLine(text []byte) (line jsonLine, ok bool) {
	rest, hasStart := strings.CutPrefix(view(text), plainMetric+"{")
	rest, hasEnd := strings.CutSuffix(rest, "]}")
	metric, rest, hasValues := strings.Cut(rest, "}"+plainValues+"[")
	values, times, hasTimes := strings.Cut(rest, "]"+plainTimestamps+"[")
	if !hasStart || !hasEnd || !hasValues || !hasTimes || strings.Contains(times, "]") {
		return line, false
	}
	if line.Metric, ok = readPlainLabels(strings.Clone(metric)); !ok {
		return line, false
	}
	if line.Values, ok = readPlainList(values, cutFloat); !ok {
		return line, false
	}
	line.Timestamps, ok = readPlainList(times, cutInteger)
	return line, ok
}

// readPlainLabels decodes the contents of an object of strings.
func readPlainLabels(text string) (map[string]string, bool) {
	for i := range len(text) {
		if text[i] < ' ' || text[i] == '\\' {
			return nil, false
		}
	}
	metric := map[string]string{}
	for separator := `"`; text != ""; separator = `,"` {
		name, rest, hasName := cutString(text, separator)
		value, rest, hasValue := cutString(rest, `:"`)
		if !hasName || !hasValue {
			return nil, false
		}
		metric[name] = value
		text = rest
	}
	return metric, true
}

// cutString returns the text between a prefix and the next quote.
func cutString(text, prefix string) (s, rest string, ok bool) {
	text, hasPrefix := strings.CutPrefix(text, prefix)
	s, rest, hasQuote := strings.Cut(text, `"`)
	return s, rest, hasPrefix && hasQuote
}

// readPlainList decodes the contents of an array that is not empty.
func readPlainList[T any](text string, cut func(string) (T, string, bool)) ([]T, bool) {
	list := make([]T, 0, strings.Count(text, ",")+1)
	for {
		item, rest, ok := cut(text)
		list = append(list, item)
		if !ok || rest == "" || rest[0] != ',' {
			return list, ok && rest == ""
		}
		text = rest[1:]
	}
}

// cutInteger decodes the unsigned integer at the start of a text. A float64 represents it exactly.
func cutInteger(text string) (n int64, rest string, ok bool) {
	const maxDigits = 15
	i := 0
	for ; i < len(text) && text[i]-'0' <= 9; i++ {
		n = 10*n + int64(text[i]-'0')
	}
	return n, text[i:], i == 1 || i > 1 && i <= maxDigits && text[0] != '0'
}

// cutFloat decodes the number before the first comma.
func cutFloat(text string) (v float64, rest string, ok bool) {
	n, rest, ok := cutInteger(text)
	if ok && (rest == "" || rest[0] == ',') {
		return float64(n), rest, true
	}
	number, _, _ := strings.Cut(text, ",")
	v, err := strconv.ParseFloat(number, 64)
	return v, text[len(number):], err == nil && isJSONNumber(number)
}

// isJSONNumber reports whether JSON allows a text that strconv.ParseFloat accepts.
func isJSONNumber(text string) bool {
	_, rest, ok := cutInteger(strings.TrimPrefix(text, "-"))
	if fraction, found := strings.CutPrefix(rest, "."); found {
		_, rest, _ = cutInteger(fraction)
		ok = ok && len(rest) < len(fraction)
	}
	return ok && (rest == "" || rest[0] == 'e' && !strings.Contains(rest, "_"))
}
