package textfile

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// months matches the names and abbreviations of the months in English, German, French, Spanish,
// Italian, Portuguese and Dutch.
const months = `(jan|jän|ene|gen|feb|fev|fév|mar|mär|mrz|mrt|maa|apr|avr|abr|may|mai|mag|mei|jun|jul|jui|giu|lug|aug|ago|aoû|sep|set|oct|okt|ott|out|nov|dec|dez|déc|dic)` +
	`(uary?|v|vier|ero|naio|eiro|ruar[yi]?|uari|r|rier|rero|braio|ereiro|ch?|z|s|zo|ço|rt|ile?|o|gio|e|i|io|ho|y|n|l|llet|gno|lio|u|us|ust|ustus|sto|t|t?[ie]?embe?r[eo]?|ober|obre|ubr[eo])?`

var (
	// convertible matches text that a spreadsheet may convert to a number, a date, a time, a currency
	// amount, a Boolean or an error, depending on its locale.
	convertible = regexp.MustCompile(`(?i)^([\p{Nd}\p{Sc}#\x{2212}]|[.,(%] *[\d\p{Sc}]|\pL{1,3}\.?[ $][\d .,]+$|` +
		`((mon|tue|wed|thu|fri|sat|sun)\pL*,? +)?` + months + `[ ./,-]*\d[\d ./,:-]*([ap]m)?$|` +
		`(true|false|wahr|falsch|vrai|faux|verdadero|verdadeiro|falso|vero|waar|onwaar)$)`)
	// address matches the usual instance label, which starts with a digit but is never converted.
	address   = regexp.MustCompile(`^\d+\.\d+\.\d+\.\d+:\d+$`)
	codePoint = regexp.MustCompile(`\\u[0-9a-f]{4}`)
)

// AppendCell appends s as a CSV field that a spreadsheet keeps as text. Text that would be evaluated or
// converted gets a leading apostrophe. Control characters other than tabs and line feeds, and white space
// at either end, are written as \u001b and similar. CellText reverses both. The web UI has the same
// rules in server/web/src/csv.ts.
func AppendCell(b []byte, s string) []byte {
	if s = escapeCell(s); !strings.ContainsAny(s, "\",;\t\n") {
		return append(b, s...)
	}
	return append(append(append(b, '"'), strings.ReplaceAll(s, `"`, `""`)...), '"')
}

func escapeCell(s string) string {
	var b strings.Builder
	for i, r := range s {
		atEdge := i == 0 || i+utf8.RuneLen(r) == len(s)
		if unicode.IsControl(r) && r != '\t' && r != '\n' || atEdge && unicode.IsSpace(r) ||
			r == '\\' && strings.HasPrefix(s[i:], `\u`) && codePoint.MatchString(s[i:min(i+6, len(s))]) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	if s = replaceFormulas(b.String(), func(formula string) string { return "'" + formula }); isConvertible(s) {
		return "'" + s
	}
	return s
}

// replaceFormulas replaces each part of s that is a formula once leading apostrophes are removed. Some
// locales split cells at semicolons and tabs, even inside quotes, so a formula can also start after those.
func replaceFormulas(s string, replace func(string) string) string {
	var b strings.Builder
	for s != "" {
		part := s
		if i := strings.IndexAny(s, ";\t\n"); i >= 0 {
			part = s[:i+1]
		}
		s = s[len(part):]
		if text := strings.TrimLeft(strings.TrimLeft(part, "'"), ` "`); text != "" && strings.IndexByte("=+-@", text[0]) >= 0 {
			part = replace(part)
		}
		b.WriteString(part)
	}
	return b.String()
}

// isConvertible ignores leading apostrophes, so that text that already has one gets another.
func isConvertible(s string) bool {
	const maxLength = 64 // Regular expressions are slow, and the start of a long text is enough.
	s = strings.TrimLeft(s, "'")
	s = s[:min(len(s), maxLength)]
	return s != "" && convertible.MatchString(s) && !address.MatchString(s)
}

// CellText returns the text for which AppendCell writes the given unquoted field. A field that
// AppendCell cannot have written, such as 's-Hertogenbosch or C:\u0041, is returned unchanged.
func CellText(field string) string {
	if !strings.ContainsAny(field, `'\`) {
		return field
	}
	s := field
	if isConvertible(s) {
		s = strings.TrimPrefix(s, "'")
	}
	s = replaceFormulas(s, func(formula string) string { return strings.TrimPrefix(formula, "'") })
	s = codePoint.ReplaceAllStringFunc(s, func(escape string) string {
		r, _ := strconv.ParseUint(escape[2:], 16, 16) // The pattern only matches valid numbers.
		return string(rune(r))
	})
	if escapeCell(s) != field {
		return field
	}
	return s
}
