package selector

import (
	"strings"

	"github.com/prometheus/prometheus/model/labels"
)

// Format returns the selector with the matchers.
func Format(matchers []*labels.Matcher) string {
	texts := make([]string, len(matchers))
	for i, m := range matchers {
		texts[i] = m.String()
	}
	return Join(texts)
}

// Join returns the selector with matchers whose strings are in double quotes. It escapes the replacement character,
// which is valid in a label, but which the PromQL lexer rejects as invalid UTF-8.
func Join(matchers []string) string {
	return "{" + strings.ReplaceAll(strings.Join(matchers, ","), "\ufffd", `\ufffd`) + "}"
}
