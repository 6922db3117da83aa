package auth

import (
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model/scope"
)

// This file finds the results that a team owns by one label, and that another team would read because of another label.

// neighbor is another team, as a decision has recorded it.
type neighbor struct {
	Selectors selectorList `json:"selectors"` // that it owns or reads
	// Tolerated are those that it owns while neither team is defined. Released configurations depend on such overlaps.
	Tolerated selectorList `json:"tolerated,omitempty"`
}

// selectsEverything reports whether a matcher is one of the usual ways to select all series, such as job=~".+".
func selectsEverything(m *labels.Matcher) bool {
	if m.Type == labels.MatchRegexp && m.Value == ".*" {
		return true
	}
	acceptsAnyValue := m.Type == labels.MatchRegexp && m.Value == ".+" || m.Type == labels.MatchNotEqual && m.Value == ""
	return acceptsAnyValue && (m.Name == model.MetricNameLabel || m.Name == model.JobLabel)
}

// usesLabelsOf reports whether a selector restricts only labels that other has matchers for.
func usesLabelsOf(s, other selector) bool {
	return !slices.ContainsFunc(s, func(m *labels.Matcher) bool { return !selectsEverything(m) && !names(other, m.Name) })
}

// grants reports whether a selector of another team is meant to include series of a team's own selector. That is the
// case if it selects by the same labels, or a part of the own selector.
func grants(s, own selector) bool {
	return usesLabelsOf(s, own) || scope.New(own).Contains(scope.New(s))
}

// isGranted reports whether a selector of another team is meant to include a series that the team owns.
func (a *Access) isGranted(s selector, ls labels.Labels) bool {
	return slices.ContainsFunc(a.own, func(own selector) bool { return labels.Selector(own).Matches(ls) && grants(s, own) })
}

// overlap returns a selector by which another team would read a series without a grant, or nil. If the overlap is
// tolerated, no other one exists.
func (a *Access) overlap(ls labels.Labels) (found selector, tolerated bool) {
	for _, n := range a.neighbors {
		var matching []selector
		for _, s := range n.Selectors {
			if labels.Selector(s).Matches(ls) {
				matching = append(matching, s)
			}
		}
		if len(matching) == 0 || slices.ContainsFunc(matching, func(s selector) bool { return a.isGranted(s, ls) }) {
			continue
		}
		if rejected := without(matching, n.Tolerated); len(rejected) > 0 {
			return rejected[0], false
		}
		found = matching[0]
	}
	return found, found != nil
}

// intrudes reports whether a series that the team owns needs TeamLabel, because another team would read it otherwise.
func (a *Access) intrudes(ls labels.Labels) bool {
	s, tolerated := a.overlap(ls)
	return s != nil && !tolerated
}

// overlappingLabels names the labels by which another team's selector overlaps. Its values can be private.
func (a *Access) overlappingLabels(s selector, ls labels.Labels) string {
	var all, causes []string
	for _, m := range s {
		all = append(all, m.Name)
		if !a.isGranted(selector{m}, ls) {
			causes = append(causes, m.Name)
		}
	}
	if len(causes) == 0 { // Each label is in another selector of the team.
		causes = all
	}
	return strings.Join(slices.Compact(causes), " and ")
}

// MayWarn reports whether Warning can return a text for any result.
func (a *Access) MayWarn() bool { return a.earlier != nil || len(a.neighbors)+len(a.byRule) > 0 }

// Warning returns why a series that a rule has written can affect another team, or has TeamLabel although the team
// owns it. Otherwise it returns "".
func (a *Access) Warning(ls labels.Labels) string {
	if a.resultLabels.IsEmpty() {
		return ""
	}
	if decided := a.byRule[ruleOf(ls)]; decided != nil {
		return decided.Warning(ls)
	}
	if ls.Has(TeamLabel) {
		return a.labeledWarning(ls)
	}
	s, tolerated := a.overlap(ls)
	isExempt := a.exemption.isExempt(ruleOf(ls))
	if isExempt && (!a.keepsLabels(ls, isAlertSeries(ls)) || s != nil && !tolerated) {
		return fmt.Sprintf("this rule was stored by an earlier release, and still writes series that can affect other teams, such as %.300s; "+
			"that ends when its expression or labels change, or when its team is defined in teams; to end it now, add %s: %s to its labels", ls, TeamLabel, a.ResultLabel())
	}
	if s == nil {
		return ""
	}
	return fmt.Sprintf("%.300s also matches a selector of another team because of the label %s; remove or change that label, "+
		"or keep the results private by adding %s: %s to the labels of the rule, group or SLO", ls, a.overlappingLabels(s, ls), TeamLabel, a.ResultLabel())
}

// labeledWarning is Warning for a series with TeamLabel. The author of the rule cannot see the selector that causes the label.
func (a *Access) labeledWarning(ls labels.Labels) string {
	plain := labels.NewBuilder(ls).Del(TeamLabel).Labels()
	if isAlertSeries(ls) || !a.keepsLabels(plain, false) {
		return ""
	}
	s, tolerated := a.overlap(plain)
	if s == nil || tolerated {
		return ""
	}
	return fmt.Sprintf("%.300s also matches a selector of another team because of the label %s, so it is stored with %s=%q; remove or change that label, "+
		"or add %[3]s: %[4]s to the labels of the rule, group or SLO", plain, a.overlappingLabels(s, plain), TeamLabel, a.ResultLabel())
}
