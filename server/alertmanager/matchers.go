package alertmanager

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
)

// isEquality reports whether a matcher selects exactly one value.
func (m matcher) isEquality() bool { return !m.IsRegex && !m.isNegated() }

func (m matcher) isNegated() bool { return m.IsEqual != nil && !*m.IsEqual }

func (m matcher) equals(other matcher) bool {
	return m.Name == other.Name && m.Value == other.Value && m.IsRegex == other.IsRegex && m.isNegated() == other.isNegated()
}

// compile returns the equivalent Prometheus matcher.
func (m matcher) compile() (*labels.Matcher, error) {
	kind := labels.MatchEqual
	switch {
	case m.IsRegex && m.isNegated():
		kind = labels.MatchNotRegexp
	case m.IsRegex:
		kind = labels.MatchRegexp
	case m.isNegated():
		kind = labels.MatchNotEqual
	}
	return labels.NewMatcher(kind, m.Name, m.Value)
}

// requestedMatchers validates the labels and the matchers of a request for a silence. It returns the equality
// matchers sorted by name, followed by the others.
func requestedMatchers(equal map[string]string, matchers []matcher) ([]matcher, error) {
	values := map[string]string{}
	maps.Copy(values, equal)
	var others []matcher
	var regexps query.RegexpBudget
	requiresLabel := false
	for _, m := range matchers {
		_, isRepeated := values[m.Name]
		switch {
		case m.Name == "":
			return nil, errors.New("each matcher must have a name")
		case m.isEquality() && isRepeated:
			return nil, fmt.Errorf("the label %.100q has more than one equality matcher", m.Name)
		case m.isEquality():
			values[m.Name] = m.Value
			continue
		case m.Name == auth.TeamLabel: // A regex on this label records the owner of a silence; see teamMatcher.
			return nil, fmt.Errorf("the label %s accepts only an equality matcher", auth.TeamLabel)
		case m.IsRegex:
			if err := regexps.ChargeMatcher(m.Value); err != nil {
				return nil, err
			}
			pattern, err := labels.NewFastRegexMatcher(m.Value)
			if err != nil {
				return nil, fmt.Errorf("invalid regex for the label %.100q: %.200s", m.Name, err)
			}
			requiresLabel = requiresLabel || !m.isNegated() && !pattern.MatchString("")
		}
		others = append(others, m)
	}
	var all []matcher
	for _, name := range slices.Sorted(maps.Keys(values)) {
		all = append(all, matcher{Name: name, Value: values[name]})
		requiresLabel = requiresLabel || values[name] != ""
	}
	if !requiresLabel {
		return nil, errors.New("labels or matchers must require at least one non-empty value, because the silence would otherwise match unrelated alerts")
	}
	return append(all, others...), nil
}

// sentMatchers converts the matchers of a new silence, so that they select the same alerts after relabeling. Only
// equality matchers can be converted, so the labels of the others must be unchanged.
func (g *Group) sentMatchers(matchers []matcher, active func() []activeAlert) ([]matcher, error) {
	var equal, others []matcher
	for _, m := range matchers {
		switch {
		case m.isEquality():
			equal = append(equal, m)
		case g.changesLabel(m.Name):
			return nil, fmt.Errorf("alert_relabel_configs can change the label %.100q, so it accepts only an equality matcher", m.Name)
		default:
			others = append(others, m)
		}
	}
	if len(equal) == 0 {
		return others, nil
	}
	translated := g.translate(equal, active)
	if len(translated) == 0 {
		return nil, errors.New("alert_relabel_configs removes all labels of the silence; select other labels")
	}
	return append(translated, others...), nil
}
