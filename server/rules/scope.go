package rules

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// hiddenError replaces the error of a rule that reads series outside the scope, because it can name them.
const hiddenError = "the rule failed; users without a scope can see the error"

// restrict removes the alerts and rules that a scope may not see from the reports of all nodes, and the
// groups that become empty. Other nodes therefore need not know the scope.
func (a *API) restrict(request context.Context, reports []groupReport, warnings []string) ([]groupReport, []string) {
	s, team := scope.Of(request), auth.Of(request).Team
	if s == nil {
		return reports, warnings
	}
	var kept []groupReport
	for _, r := range reports {
		var visible ruleList
		stored, _ := scope.FromString(r.Scope) // nil if it is invalid
		confined := s.Narrow(stored).String() == r.Scope
		isOwn := team != "" && r.Group.Stored != nil && r.Group.Stored.Team == team && r.Group.Stored.Tenant == ""
		for _, rule := range r.Group.Rules {
			if rule, ok := a.restrictRule(s, rule, confined); ok || isOwn && rule != nil {
				visible = append(visible, rule)
			}
		}
		if r.Group.Rules, r.Alerts = visible, restrictAlerts(s, r.Alerts); len(visible)+len(r.Alerts) > 0 {
			kept = append(kept, r)
		}
	}
	if len(warnings) > 0 { // they can name a group
		warnings = []string{"the state of some rule groups is missing; retry in a few seconds"}
	}
	return kept, warnings
}

// restrictAlerts keeps the alerts whose ALERTS series is in the scope. It modifies the list.
func restrictAlerts(s *scope.Scope, list []alertJSON) []alertJSON {
	return slices.DeleteFunc(list, func(a alertJSON) bool {
		return !s.Matches(labels.NewBuilder(a.Labels).Set(commonmodel.MetricNameLabel, alertsMetric).Set(stateLabel, a.State).Labels())
	})
}

// restrictRule returns an element of a ruleList as a scope sees it. A rule is visible if it reads only series
// in the scope, writes only series in the scope, or has an active alert in the scope. confined means
// that the rule is evaluated with a scope within s.
func (a *API) restrictRule(s *scope.Scope, rule any, confined bool) (_ any, visible bool) {
	switch r := rule.(type) {
	case json.RawMessage: // from another node
		var recording recordingJSON
		var alerting alertingJSON
		if json.Unmarshal(r, &alerting) == nil && alerting.Type == "alerting" {
			return a.restrictRule(s, alerting, confined)
		} else if json.Unmarshal(r, &recording) == nil {
			return a.restrictRule(s, recording, confined)
		}
	case recordingJSON:
		reads, output := confined || a.readsWithin(s, r.Query), r.Labels.Map()
		output[commonmodel.MetricNameLabel] = r.Name
		if !reads {
			r.LastError, r.Warnings, r.Infos = hideError(r.LastError), nil, nil
		}
		return r, reads || s.Covers(output)
	case alertingJSON:
		reads, output := confined || a.readsWithin(s, r.Query), map[string]string{}
		r.Labels.Range(func(l labels.Label) {
			if !strings.Contains(l.Value, "{{") {
				output[l.Name] = l.Value
			}
		})
		output[commonmodel.MetricNameLabel], output[labels.AlertName] = alertsMetric, r.Name
		if !reads {
			r.LastError, r.Warnings, r.Infos = hideError(r.LastError), nil, nil
		}
		r.Alerts = restrictAlerts(s, r.Alerts)
		if r.State != Unknown.String() {
			r.State = Inactive.String()
		}
		for _, alert := range r.Alerts {
			if r.State != Firing.String() {
				r.State = alert.State
			}
		}
		return r, reads || s.Covers(output) || len(r.Alerts) > 0
	}
	return nil, false
}

func hideError(text string) string {
	if text == "" || text == errSuspended.Error() {
		return text
	}
	return hiddenError
}

// readsWithin reports whether a query has selectors, and their equality matchers keep each within the scope.
func (a *API) readsWithin(s *scope.Scope, query string) bool {
	expr, err := a.parser.ParseExpr(query)
	if err != nil {
		return false
	}
	selects, within := false, true
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.Call:
			within = within && n.Func.Name != "info" // it selects series implicitly
		case *parser.VectorSelector:
			known := map[string]string{}
			for _, m := range n.LabelMatchers {
				if m.Type == labels.MatchEqual {
					known[m.Name] = m.Value
				}
			}
			selects, within = true, within && s.Covers(known)
		}
		return nil
	})
	return selects && within
}
