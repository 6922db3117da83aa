package teamresults

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"unicode"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/backfill"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const hiddenInputFormat = `at least one series of %s exists only as the results of a team, which this rule ignores; to include them, select %[1]s{%s=~".*"}`

// Metrics has the names of the metrics that the rules and SLOs of teams record. The zero value and nil have none.
type Metrics struct {
	names atomic.Pointer[map[string]bool]
}

// Set replaces the names. The caller must not modify the map afterwards.
func (m *Metrics) Set(names map[string]bool) { m.names.Store(&names) }

// IgnoredBy returns the selectors of an expression whose series with auth.TeamLabel an access without a scope ignores.
func (m *Metrics) IgnoredBy(access *auth.Access, expr string) [][]*labels.Matcher {
	if access.Scope != nil || access.Reads == nil {
		return nil
	}
	return slices.DeleteFunc(m.selectedBy(expr), func(selector []*labels.Matcher) bool {
		result := labels.FromStrings(commonmodel.MetricNameLabel, metricOf(selector), backfill.SLOTeamLabel, "any", auth.TeamLabel, "any")
		return access.Reads.Matches(result)
	})
}

// selectedBy returns the selectors of an expression that name one of the metrics.
func (m *Metrics) selectedBy(text string) [][]*labels.Matcher {
	if m == nil || m.names.Load() == nil {
		return nil
	}
	names := *m.names.Load()

	// Most expressions do not contain any of the names, and need not be parsed.
	words := strings.FieldsFunc(text, isSeparator)
	if !slices.ContainsFunc(words, func(word string) bool { return names[word] }) {
		return nil
	}

	expr, err := query.NewParser(&query.Options{ExperimentalFunctions: true, BinopFillModifiers: true, UnquotedUTF8Names: true}).ParseExpr(text)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(parser.ExtractSelectors(expr), func(selector []*labels.Matcher) bool { return !names[metricOf(selector)] })
}

// isSeparator reports whether a character ends an unquoted metric name.
func isSeparator(r rune) bool {
	isAlphanumeric := unicode.IsLetter(r) || unicode.IsDigit(r)
	return !isAlphanumeric && r != '_' && r != ':'
}

// metricOf returns the metric name that a selector requires, or "".
func metricOf(selector []*labels.Matcher) string {
	return scope.New(selector).Fixed().Get(commonmodel.MetricNameLabel)
}

// HiddenInputWarnings returns a warning if one of the ignored selectors matches a series with auth.TeamLabel that is not a copy
// of one without it. evaluate must not apply the access of the rule.
func HiddenInputWarnings(ignored [][]*labels.Matcher, evaluate func(expr string) (promql.Vector, error)) []string {
	for _, selector := range ignored {
		with := func(t labels.MatchType) *scope.Scope {
			return scope.New(append(slices.Clip(selector), labels.MustNewMatcher(t, auth.TeamLabel, "")))
		}
		check := fmt.Sprintf("count(%s unless ignoring (%s) %s)", with(labels.MatchNotEqual), auth.TeamLabel, with(labels.MatchEqual))

		hidden, err := evaluate(check)
		if err == nil && len(hidden) > 0 { // After an error, the next evaluation checks again.
			return []string{fmt.Sprintf(hiddenInputFormat, metricOf(selector), auth.TeamLabel)}
		}
	}
	return nil
}
