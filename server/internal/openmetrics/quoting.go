package openmetrics

import (
	"strings"

	"github.com/prometheus/prometheus/model/labels"
)

// AppendQuoted appends a label value, or a name that requires quotes.
func AppendQuoted(dst []byte, text string) []byte {
	dst = append(dst, '"')
	start := 0
	for i := range len(text) {
		c := text[i]
		if c != '\\' && c != '"' && c != '\n' {
			continue
		}

		if c == '\n' {
			c = 'n'
		}
		dst = append(dst, text[start:i]...)
		dst = append(dst, '\\', c)
		start = i + 1
	}

	dst = append(dst, text[start:]...)
	return append(dst, '"')
}

// AppendUnescaped appends the contents of a quoted label name or value. A backslash that starts no escape sequence is kept.
func AppendUnescaped(dst []byte, text string) []byte {
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '\\' && i+1 < len(text) {
			switch text[i+1] {
			case '\\', '"':
				i++
				c = text[i]
			case 'n':
				i++
				c = '\n'
			}
		}
		dst = append(dst, c)
	}
	return dst
}

// UnescapeExemplar resolves the escape sequences in the labels of an exemplar. Prometheus' parser does so only for series.
func UnescapeExemplar(escaped labels.Labels) labels.Labels {
	hasEscapes := false
	escaped.Range(func(l labels.Label) {
		hasEscapes = hasEscapes || strings.Contains(l.Name, `\`) || strings.Contains(l.Value, `\`)
	})
	if !hasEscapes {
		return escaped
	}

	b := labels.NewScratchBuilder(escaped.Len())
	escaped.Range(func(l labels.Label) {
		b.Add(string(AppendUnescaped(nil, l.Name)), string(AppendUnescaped(nil, l.Value)))
	})
	b.Sort()
	return b.Labels()
}
