package index

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
)

// matchFunc returns the equivalent of m.Matches, for use with many values by one goroutine.
func matchFunc(m *labels.Matcher) func(string) bool {
	text, ok := infixOf(m)
	if !ok {
		return m.Matches
	}
	search := infixSearch{text: text, anchor: -1}
	positive := m.Type == labels.MatchRegexp
	return func(value string) bool { return search.in(value) == positive }
}

// infixOf returns the text of a regular expression of the form .*text.*, as search boxes send it.
func infixOf(m *labels.Matcher) (text string, ok bool) {
	text, hasPrefix := strings.CutPrefix(m.Value, ".*")
	text, hasSuffix := strings.CutSuffix(text, ".*")
	isRegexp := m.Type == labels.MatchRegexp || m.Type == labels.MatchNotRegexp
	if !isRegexp || !hasPrefix || !hasSuffix || text == "" {
		return "", false
	}
	// In a regular expression, the replacement character also matches invalid UTF-8.
	return text, regexp.QuoteMeta(text) == text && !strings.ContainsRune(text, utf8.RuneError)
}

// infixSearch is strings.Contains for the values of one label. That function stops at each occurrence of the first byte
// of the text, which is slow if that is a digit of the IDs in the values. The values of a label resemble each other, so
// this search stops at the byte that is rarest in the first one.
type infixSearch struct {
	text   string
	anchor int // the position of that byte in text; negative before the first value
}

// maxFalseStops bounds the work for a value in which the byte is not rare.
const maxFalseStops = 8

func (s *infixSearch) in(value string) bool {
	if s.anchor < 0 {
		s.anchor = rarestByte(s.text, value)
	}
	for range maxFalseStops {
		if len(value) < len(s.text) {
			return false
		}
		start := strings.IndexByte(value[s.anchor:], s.text[s.anchor])
		if start < 0 {
			return false
		}
		if strings.HasPrefix(value[start:], s.text) {
			return true
		}
		value = value[start+1:]
	}
	return strings.Contains(value, s.text)
}

// rarestByte returns the position of the byte of text that occurs least often in sample.
func rarestByte(text, sample string) (position int) {
	var counts [256]int32
	for i := range len(sample) {
		counts[sample[i]]++
	}
	for i := range len(text) {
		if counts[text[i]] < counts[text[position]] {
			position = i
		}
	}
	return position
}
