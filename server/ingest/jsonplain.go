package ingest

import (
	"encoding/json/jsontext"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/decimal"
)

// A plain line has only labels, values and timestamps, in that order and without spaces. Nearly all lines of an export
// are plain, so this file handles them itself. That reads them up to twice as fast as jsontext, and writes them four times as fast.
const (
	plainMetric     = `{"metric":`
	plainValues     = `,"values":`
	plainTimestamps = `,"timestamps":`
)

func (l *jsonLine) isPlain() bool {
	return len(l.Starts)+len(l.Histograms)+len(l.Exemplars) == 0 && l.Downsampled == nil && l.Temporality == "" && l.SampleTemporality == ""
}

// appendPlain appends a plain line and a newline. It writes ls in place of l.Metric.
func (l *jsonLine) appendPlain(b []byte, ls labels.Labels) []byte {
	const perLine, perLabel, perSample = 64, 4, 26 // typical sizes in bytes
	b = slices.Grow(b, perLine+int(ls.ByteSize())+perLabel*ls.Len()+perSample*len(l.Values))

	b = append(b, plainMetric...)
	b = appendMetric(b, ls)
	b = append(b, plainValues...)
	b = l.Values.appendTo(b)
	b = append(b, plainTimestamps+"["...)
	b = decimal.AppendInts(b, l.Timestamps)
	return append(b, "]}\n"...)
}

// appendMetric appends labels as a JSON object.
func appendMetric(b []byte, ls labels.Labels) []byte {
	b = append(b, '{')
	start := len(b)
	ls.Range(func(l labels.Label) {
		if len(b) > start {
			b = append(b, ',')
		}

		// The only error is that of invalid UTF-8, which is replaced, as json.Marshal does.
		b, _ = jsontext.AppendQuote(b, l.Name)
		b = append(b, ':')
		b, _ = jsontext.AppendQuote(b, l.Value)
	})
	return append(b, '}')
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
