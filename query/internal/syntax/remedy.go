package syntax

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/prometheus/prometheus/promql/parser"
)

const unquotedNameRemedy = `quote a name that has dots or letters outside ASCII, as in {"http.requests", "url.path"="/"}, ` +
	"or add promql-unquoted-utf8-names to the promql-features setting"

// withRemedy adds to the parse error of an expression how to correct it, if that is known.
func (p boundedParser) withRemedy(text string, err error) error {
	if strings.Contains(err.Error(), "enabled") {
		return fmt.Errorf("%w; enable experimental features with the promql-features setting", err)
	}
	if p.hasUnquotedName(text) {
		return fmt.Errorf("%w; %s", err, unquotedNameRemedy)
	}
	if hint := metricsQLHint(text, err); hint != "" {
		return fmt.Errorf("%w; %s", err, hint)
	}
	return err
}

// hasUnquotedName reports whether PromQL text has a name that this parser accepts only in quotes.
func (p boundedParser) hasUnquotedName(text string) bool {
	if p.unquotedNames {
		return false
	}

	requiresQuotes := func(r rune) bool { return r == '.' || r >= utf8.RuneSelf && unicode.IsLetter(r) }
	for item := range tokens(text) {
		isName := item.Typ == parser.IDENTIFIER || item.Typ == parser.METRIC_IDENTIFIER
		if isName && strings.ContainsFunc(item.Val, requiresQuotes) {
			return true
		}
	}
	return false
}
