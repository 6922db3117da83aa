package rules

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
)

// A recorded series with auth.TeamLabel would not match its own inputs in a later rule, such as load / instance:cpus, and
// would be counted twice if another team records the same series. So a team's rules read the metrics that the team
// records without that label, and prefer its own results:
//
//	m  becomes  (label_replace(m{strandline_team="shop"}, "strandline_team", "", "", "") or m{strandline_team!="shop"})

// labelPlaceholder stands for the quoted value of auth.TeamLabel. It cannot occur in a formatted expression.
const labelPlaceholder = "\x00"

// namedSelector is a selector of one metric, with byte offsets in Spec.Query.
type namedSelector struct {
	metric     string
	start, end int  // of the selector, or of the call that needs its samples
	matchersAt int  // where a matcher can be inserted
	hasBraces  bool // they begin before matchersAt
}

// namedSelectors are in the order of the text, and do not overlap.
type namedSelectors []namedSelector

// findSelectors sets Spec.selectors for all rules.
func (g *GroupSpec) findSelectors(p parser.Parser) {
	for i := range g.Rules {
		r := &g.Rules[i]
		expr, err := p.ParseExpr(r.Query)
		if err != nil { // Specs has parsed it.
			continue
		}
		r.selectors = &namedSelectors{}
		parser.Inspect(expr, func(node parser.Node, path []parser.Node) error {
			if s, ok := node.(*parser.VectorSelector); ok {
				r.selectors.add(r.Query, s, path)
			}
			return nil
		})
	}
}

// add appends a selector, unless it specifies the label itself, or replacing it would change the result.
func (list *namedSelectors) add(query string, s *parser.VectorSelector, path []parser.Node) {
	name := slices.IndexFunc(s.LabelMatchers, func(m *labels.Matcher) bool {
		return m.Name == commonmodel.MetricNameLabel && m.Type == labels.MatchEqual
	})
	if name < 0 || slices.ContainsFunc(s.LabelMatchers, func(m *labels.Matcher) bool { return m.Name == auth.TeamLabel }) {
		return
	}
	replaced, ok := operandOf(s, path)
	if !ok {
		return
	}
	span := replaced.PositionRange()
	found := namedSelector{metric: s.LabelMatchers[name].Value, start: int(span.Start), end: int(span.End), matchersAt: int(s.PosRange.Start)}
	if !strings.HasPrefix(query[found.matchersAt:], "{") {
		found.matchersAt += len(s.Name)
	}
	found.hasBraces = strings.HasPrefix(query[found.matchersAt:], "{")
	if found.hasBraces {
		found.matchersAt++
	}
	if n := len(*list); n == 0 || (*list)[n-1].end <= found.start {
		*list = append(*list, found)
	}
}

// operandOf returns the smallest expression around a selector that any instant vector can replace.
func operandOf(s *parser.VectorSelector, path []parser.Node) (_ parser.Node, ok bool) {
	isRange := false
	for _, parent := range slices.Backward(path) {
		switch p := parent.(type) {
		case *parser.ParenExpr:
			continue
		case *parser.MatrixSelector:
			isRange = true
			continue
		case *parser.Call:
			if f := query.DescribeFunction(p.Func.Name); f.Absent || f.SelectsSeries { // They use the matchers.
				return nil, false
			}
			if isRange || p.Func.Name == "timestamp" {
				return p, true
			}
		}
		break
	}
	return s, !isRange
}

// recordedNames returns the metrics that the rule groups of each team record.
func recordedNames(documents []*Document) map[string]map[string]bool {
	byTeam := map[string]map[string]bool{}
	for _, d := range documents {
		if d.Team == "" || d.Kind != groupKind {
			continue
		}
		if byTeam[d.Team] == nil {
			byTeam[d.Team] = map[string]bool{}
		}
		for _, g := range d.Groups {
			for _, r := range g.Rules {
				byTeam[d.Team][r.Name] = byTeam[d.Team][r.Name] || !r.Alerting
			}
		}
	}
	return byTeam
}

// withOwnResults returns the group with Spec.withOwnResults set for the rules that read any of the recorded metrics.
func (g GroupSpec) withOwnResults(recorded map[string]bool) GroupSpec {
	if len(recorded) == 0 {
		return g
	}
	g.Rules = slices.Clone(g.Rules)
	for i, r := range g.Rules {
		if r.selectors != nil {
			g.Rules[i].withOwnResults = r.selectors.rewrite(r.Query, recorded)
		}
	}
	return g
}

// rewrite returns "" if the query reads none of the recorded metrics.
func (list *namedSelectors) rewrite(query string, recorded map[string]bool) string {
	var out strings.Builder
	copied := 0
	for _, s := range *list {
		if !recorded[s.metric] {
			continue
		}
		with := func(operator string) string {
			matcher := auth.TeamLabel + operator + labelPlaceholder
			if s.hasBraces {
				matcher += ","
			} else {
				matcher = "{" + matcher + "}"
			}
			return query[s.start:s.matchersAt] + matcher + query[s.matchersAt:s.end]
		}
		fmt.Fprintf(&out, `%s(label_replace(%s, %q, "", "", "") or %s)`, query[copied:s.start], with("="), auth.TeamLabel, with("!="))
		copied = s.end
	}
	if copied == 0 {
		return ""
	}
	return out.String() + query[copied:]
}

// expression returns the expression to evaluate with the access of ctx.
func (s *Spec) expression(ctx context.Context) string { return s.ExpressionFor(auth.AccessIn(ctx)) }

// ExpressionFor returns the expression that is evaluated with an access. It differs from Query if the rule reads
// results of its team.
func (s *Spec) ExpressionFor(access *auth.Access) string {
	value := access.ResultLabel()
	if s.withOwnResults == "" || value == "" {
		return s.Query
	}
	return strings.ReplaceAll(s.withOwnResults, labelPlaceholder, strconv.Quote(value))
}
