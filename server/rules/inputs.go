package rules

import (
	"fmt"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/fair"
)

// input is a selector of a rule, with the times that it reads.
type input struct {
	matchers []*labels.Matcher
	offset   time.Duration // of the selector and its subqueries
	window   time.Duration // the sum of its range and those of its subqueries; 0 for an instant selector
}

// inputs parses the expression of a rule, and returns its selectors. It returns none for an invalid expression.
func (s *Spec) inputs() (list []input) {
	p := query.NewParser(&query.Options{ExperimentalFunctions: true, BinopFillModifiers: true, UnquotedUTF8Names: true})
	expr, err := p.ParseExpr(s.Query)
	if err != nil {
		return nil
	}
	epoch := time.Unix(0, 0)
	if expr, err = promql.PreprocessExpr(expr, epoch, epoch, 0); err != nil { // It resolves duration expressions.
		return nil
	}
	parser.Inspect(expr, func(node parser.Node, path []parser.Node) error {
		switch n := node.(type) {
		case *parser.VectorSelector:
			list = append(list, newInput(n.LabelMatchers, n.OriginalOffset, path))
		case *parser.Call:
			if n.Func.Name == "info" {
				implicit := &labels.Matcher{Type: labels.MatchEqual, Name: commonmodel.MetricNameLabel, Value: "target_info"}
				list = append(list, newInput([]*labels.Matcher{implicit}, 0, path))
			}
		}
		return nil
	})
	return list
}

func newInput(matchers []*labels.Matcher, offset time.Duration, path []parser.Node) input {
	in := input{matchers: matchers, offset: offset}
	for _, node := range path {
		switch n := node.(type) {
		case *parser.MatrixSelector:
			in.window += n.Range
		case *parser.SubqueryExpr:
			in.window += n.Range
			in.offset += n.OriginalOffset
		}
	}
	return in
}

// metric returns the metric that the selector requires, or "".
func (in input) metric() string {
	for _, m := range in.matchers {
		if m.Name == commonmodel.MetricNameLabel && m.Type == labels.MatchEqual {
			return m.Value
		}
	}
	return ""
}

// mayReadResultsOf reports whether another group belongs to the same owner or to the operator. The rules of other teams must
// not affect a group, whatever their names are.
func (g *GroupSpec) mayReadResultsOf(other *GroupSpec) bool {
	owner := other.party()
	return owner == fair.Party{} || owner.Group == g.party().Group
}

// mayRecord reports whether a selector names the metric that a rule records, and accepts the labels that the rule sets.
func (s *Spec) mayRecord(selector []*labels.Matcher) bool {
	named := false
	for _, m := range selector {
		value := s.Labels.Get(m.Name)
		if m.Name == commonmodel.MetricNameLabel {
			named = true
			value = s.Name
		}
		if value != "" && !m.Matches(value) {
			return false
		}
	}
	return named && !s.Alerting
}

// maxFollowedRules limits the recording rules whose inputs count as those of one alerting rule.
const maxFollowedRules = 64

// dependency is a selector on which an evaluation depends, directly or through recording rules.
type dependency struct {
	matchers []*labels.Matcher
	at       time.Time       // the end of the times that it reads
	windows  []time.Duration // see input.window
	recorded bool            // it selects the results of a rule
}

// dependencies returns the distinct selectors on which the evaluation of a rule at ts depends.
func (g *group) dependencies(s *Spec, ts time.Time) []*dependency {
	groups := slices.DeleteFunc(g.allGroups(), func(other GroupSpec) bool { return !g.spec.mayReadResultsOf(&other) })
	w := dependencyWalk{groups: groups, followed: map[*Spec]bool{}, known: map[string]*dependency{}}
	w.addRule(s, ts.Add(-g.spec.Offset))
	return w.list
}

type dependencyWalk struct {
	groups   []GroupSpec
	followed map[*Spec]bool
	known    map[string]*dependency
	list     []*dependency
}

// addRule adds the selectors of a rule that is queried at t.
func (w *dependencyWalk) addRule(s *Spec, t time.Time) {
	for _, in := range s.inputs() {
		at := t.Add(-max(in.offset, 0))
		key := fmt.Sprint(in.matchers, at.UnixMilli())
		d := w.known[key]
		if d == nil {
			d = &dependency{matchers: in.matchers, at: at}
			w.known[key] = d
			w.list = append(w.list, d)
			w.addRecorders(d)
		}
		d.windows = append(d.windows, in.window)
	}
}

// addRecorders adds the evaluations whose results a dependency selects.
func (w *dependencyWalk) addRecorders(d *dependency) {
	for _, g := range w.groups {
		for i := range g.Rules {
			s := &g.Rules[i]
			if !s.mayRecord(d.matchers) {
				continue
			}
			d.recorded = true
			if !w.followed[s] && len(w.followed) < maxFollowedRules {
				w.followed[s] = true
				w.addRule(s, Slot(g.File, g.Name, g.Interval, d.at.Add(g.Offset)).Add(-g.Offset))
			}
		}
	}
}
