package teamresults

import (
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

// labelPlaceholder stands for the quoted value of auth.TeamLabel. It cannot occur in a formatted expression.
const labelPlaceholder = "\x00"

// Template is a rewritten expression that lacks the value of auth.TeamLabel. It is empty if no rewriting is necessary.
type Template string

// For returns the expression to evaluate with an access. That is the original one if the template is empty, or if the
// results of the access do not get the label.
func (t Template) For(access *auth.Access, original string) string {
	value := access.ResultLabel()
	if t == "" || value == "" {
		return original
	}
	return strings.ReplaceAll(string(t), labelPlaceholder, strconv.Quote(value))
}

// Selectors are the selectors of an expression that can be rewritten.
type Selectors struct {
	text string
	list []selector // in the order of the text, without overlaps
}

// selector is a selector of one metric, with byte offsets in the expression.
type selector struct {
	metric     string
	start, end int  // of the selector, or of the call that needs its samples
	matchersAt int  // where a matcher can be inserted
	hasBraces  bool // they begin before matchersAt
}

// FindSelectors returns the selectors of an expression, or nil if it is invalid.
func FindSelectors(text string, p parser.Parser) *Selectors {
	expr, err := p.ParseExpr(text)
	if err != nil {
		return nil
	}

	s := &Selectors{text: text}
	parser.Inspect(expr, func(node parser.Node, path []parser.Node) error {
		if vector, ok := node.(*parser.VectorSelector); ok {
			s.add(vector, path)
		}
		return nil
	})
	return s
}

// add appends a selector, unless it specifies the label itself, or replacing it would change the result.
func (s *Selectors) add(vector *parser.VectorSelector, path []parser.Node) {
	matchers := vector.LabelMatchers
	name := slices.IndexFunc(matchers, func(m *labels.Matcher) bool {
		return m.Name == commonmodel.MetricNameLabel && m.Type == labels.MatchEqual
	})
	namesTeam := slices.ContainsFunc(matchers, func(m *labels.Matcher) bool { return m.Name == auth.TeamLabel })
	if name < 0 || namesTeam {
		return
	}
	replaced, ok := operandOf(vector, path)
	if !ok {
		return
	}

	span := replaced.PositionRange()
	found := selector{metric: matchers[name].Value, start: int(span.Start), end: int(span.End), matchersAt: int(vector.PosRange.Start)}
	if !strings.HasPrefix(s.text[found.matchersAt:], "{") {
		found.matchersAt += len(vector.Name)
	}
	found.hasBraces = strings.HasPrefix(s.text[found.matchersAt:], "{")
	if found.hasBraces {
		found.matchersAt++
	}

	if len(s.list) == 0 || s.list[len(s.list)-1].end <= found.start {
		s.list = append(s.list, found)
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

// Rewrite returns the expression that reads a team's own results for the metrics that it records. The result is empty if the
// expression selects none of them, or if s is nil.
func (s *Selectors) Rewrite(recorded map[string]bool) Template {
	if s == nil {
		return ""
	}

	var out strings.Builder
	copied := 0
	for _, found := range s.list {
		if !recorded[found.metric] {
			continue
		}
		own := s.withTeamMatcher(found, "=")
		others := s.withTeamMatcher(found, "!=")
		fmt.Fprintf(&out, `%s(label_replace(%s, %q, "", "", "") or %s)`, s.text[copied:found.start], own, auth.TeamLabel, others)
		copied = found.end
	}

	if copied == 0 {
		return ""
	}
	return Template(out.String() + s.text[copied:])
}

// withTeamMatcher returns the text of a selector's operand with an additional matcher for auth.TeamLabel.
func (s *Selectors) withTeamMatcher(found selector, operator string) string {
	matcher := auth.TeamLabel + operator + labelPlaceholder
	if found.hasBraces {
		matcher += ","
	} else {
		matcher = "{" + matcher + "}"
	}
	return s.text[found.start:found.matchersAt] + matcher + s.text[found.matchersAt:found.end]
}
