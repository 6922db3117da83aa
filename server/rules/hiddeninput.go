package rules

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const hiddenInputFormat = `at least one series of %s exists only as the results of a team, which this rule ignores; to include them, select %[1]s{%s=~".*"}`

// teamMetrics has the metrics that the rules and SLOs of teams record. It is safe for concurrent use.
type teamMetrics struct {
	names atomic.Pointer[map[string]bool]
}

func (m *teamMetrics) set(documents []*Document) {
	names := map[string]bool{}
	for _, d := range documents {
		for _, g := range d.Groups {
			for _, r := range g.Rules {
				if d.Team != "" && !r.Alerting {
					names[r.Name] = true
				}
			}
		}
	}
	m.names.Store(&names)
}

// selectedBy returns the selectors of an expression that name one of the metrics. m may be nil.
func (m *teamMetrics) selectedBy(text string) (selectors [][]*labels.Matcher) {
	if m == nil || m.names.Load() == nil {
		return nil
	}
	names := *m.names.Load()
	isSeparator := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' && r != ':' }
	if !slices.ContainsFunc(strings.FieldsFunc(text, isSeparator), func(word string) bool { return names[word] }) {
		return nil // Most expressions need not be parsed.
	}
	expr, err := query.NewParser(&query.Options{ExperimentalFunctions: true, BinopFillModifiers: true, UnquotedUTF8Names: true}).ParseExpr(text)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(parser.ExtractSelectors(expr), func(ms []*labels.Matcher) bool { return !names[metricOf(ms)] })
}

// metricOf returns the metric name that a selector requires, or "".
func metricOf(ms []*labels.Matcher) string {
	return scope.New(ms).Fixed().Get(commonmodel.MetricNameLabel)
}

// ignoredBy returns the selectors of an expression whose series with auth.TeamLabel an access without a scope ignores. m may be nil.
func (m *teamMetrics) ignoredBy(access *auth.Access, expr string) [][]*labels.Matcher {
	if access.Scope != nil || access.Reads == nil {
		return nil
	}
	return slices.DeleteFunc(m.selectedBy(expr), func(ms []*labels.Matcher) bool {
		return access.Reads.Matches(labels.FromStrings(commonmodel.MetricNameLabel, metricOf(ms), SLOTeamLabel, "any", auth.TeamLabel, "any"))
	})
}

// hiddenInputWarnings returns a warning if one of the ignored selectors matches a series with auth.TeamLabel that is not a copy
// of one without it. evaluate must not apply the access of the rule.
func hiddenInputWarnings(ignored [][]*labels.Matcher, evaluate func(expr string) (promql.Vector, error)) []string {
	for _, ms := range ignored {
		with := func(t labels.MatchType) *scope.Scope {
			return scope.New(append(slices.Clip(ms), labels.MustNewMatcher(t, auth.TeamLabel, "")))
		}
		check := fmt.Sprintf("count(%s unless ignoring (%s) %s)", with(labels.MatchNotEqual), auth.TeamLabel, with(labels.MatchEqual))
		if v, err := evaluate(check); err == nil && len(v) > 0 { // After an error, the next evaluation checks again.
			return []string{fmt.Sprintf(hiddenInputFormat, metricOf(ms), auth.TeamLabel)}
		}
	}
	return nil
}

// hiddenInput returns a warning if a rule without a scope selects a series that exists only with auth.TeamLabel, which it
// does not see. ctx must have no scope.
func (g *group) hiddenInput(ctx context.Context, r *rule, access *auth.Access, ts time.Time) []string {
	if g.spec.File == SLOFile {
		return nil
	}
	return hiddenInputWarnings(g.teamMetrics.ignoredBy(access, r.spec.Query), func(check string) (promql.Vector, error) {
		ctx, read := g.spec.party().Hold(ctx, g.o.Budget, "rules: "+r.spec.Name, check)
		defer read.Close()
		return g.o.Query(ctx, check, ts)
	})
}
