package rules

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/evidence"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// hiddenError replaces the error of a rule that reads series outside the scope, because it can name them.
const hiddenError = "the rule failed; users without a scope can see the error"

// ViewerKey returns a text that is equal for requests that can see the same rules, alerts and SLOs.
func ViewerKey(request context.Context) string {
	if scope.Of(request) == nil {
		return ""
	}
	id := auth.Of(request)
	return fmt.Sprintf("%q %q %q %q %q", id.Team, id.Role, auth.ScopeOf(request), scope.Of(request), auth.OwnedBy(request))
}

// restrict removes the alerts and rules that a scope may not see from the reports of all nodes, and the
// groups that become empty. Other nodes therefore need not know the scope.
func (a *API) restrict(request context.Context, reports []groupReport, warnings []string) ([]groupReport, []string) {
	reads, owns := scope.Of(request), auth.OwnedBy(request)
	if reads == nil {
		return reports, warnings
	}
	silences := auth.SilencedBy(request)
	var kept []groupReport
	for _, r := range reports {
		var origin *Origin
		if r.Group.Stored != nil {
			origin = a.m.originOf(r.Group.spec().Key())
		}
		if r.Group.Stored != nil && origin == nil { // This node has not loaded it yet, and does not know its owner.
			continue
		}
		s, v := reads, a.m.o.visibility(request, origin)
		if v == VisibleIfOwned {
			s = owns
		}
		var visible ruleList
		for _, rule := range r.Group.Rules {
			if rule, ok := a.restrictRule(s, rule, v); ok {
				visible = append(visible, rule)
			}
		}
		r.Group.Rules = visible
		r.Alerts = restrictAlerts(s, r.Alerts)
		lists := [][]alertJSON{r.Alerts}
		for _, rule := range visible {
			if alerting, ok := rule.(alertingJSON); ok {
				lists = append(lists, alerting.Alerts)
			}
		}
		for _, list := range lists {
			markUnsilenceable(silences, list)
			a.hideSenders(reads, list)
		}

		if len(visible)+len(r.Alerts) > 0 {
			kept = append(kept, r)
		}
	}
	if slices.ContainsFunc(warnings, func(text string) bool { return text != a.NotEvaluated }) { // they can name a group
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

// hideSenders removes HeldBy unless the alert has the same labels, or the scope has all series with them. Even a team's own rule
// can depend on series outside the scope, through a recording rule of the operator.
func (a *API) hideSenders(s *scope.Scope, list []alertJSON) {
	for i := range list {
		alert := &list[i]
		if alert.HeldBy == "" || alert.HeldBy == evidence.Self {
			continue
		}

		sender, err := a.parser.ParseMetric(alert.HeldBy)
		isShared := true
		sender.Range(func(l labels.Label) { isShared = isShared && alert.Labels.Get(l.Name) == l.Value })
		if err != nil || !isShared && !s.Covers(sender.Map()) {
			alert.HeldBy = ""
		}
	}
}

// markUnsilenceable sets CannotSilence for the alerts whose labels do not keep a silence within s.
func markUnsilenceable(s *scope.Scope, list []alertJSON) {
	for i, a := range list {
		known := a.Labels.Map()
		known[commonmodel.MetricNameLabel] = alertsMetric
		list[i].CannotSilence = !coversOrdinary(s, known)
	}
}

// restrictRule returns an element of a ruleList as a scope sees it. Any rule is visible if it has an active alert in
// the scope, and one of the operator also if it reads or writes only series in the scope.
func (a *API) restrictRule(s *scope.Scope, rule any, v Visibility) (_ any, visible bool) {
	readsWithin := func(query string) bool { return v == Visible || v == VisibleIfInScope && a.readsWithin(s, query) }
	writesWithin := func(output map[string]string) bool {
		return v >= VisibleWithoutErrors || v == VisibleIfInScope && coversOrdinary(s, output)
	}
	switch r := rule.(type) {
	case json.RawMessage: // from another node
		var recording recordingJSON
		var alerting alertingJSON
		if json.Unmarshal(r, &alerting) == nil && alerting.Type == "alerting" {
			return a.restrictRule(s, alerting, v)
		} else if json.Unmarshal(r, &recording) == nil {
			return a.restrictRule(s, recording, v)
		}
	case recordingJSON:
		reads := readsWithin(r.Query)
		output := r.Labels.Map()
		output[commonmodel.MetricNameLabel] = r.Name
		if !reads {
			r.LastError = hideError(r.LastError)
			r.Warnings = nil
			r.Infos = nil
		}
		return r, reads || writesWithin(output)
	case alertingJSON:
		reads := readsWithin(r.Query)
		output := map[string]string{}
		r.Labels.Range(func(l labels.Label) {
			if !strings.Contains(l.Value, "{{") {
				output[l.Name] = l.Value
			}
		})
		output[commonmodel.MetricNameLabel] = alertsMetric
		output[labels.AlertName] = r.Name
		if !reads {
			r.LastError = hideError(r.LastError)
			r.Warnings = nil
			r.Infos = nil
		}
		if v != Visible && r.Webhook != nil {
			r.Webhook = &webhookJSON{}
		}
		r.Alerts = restrictAlerts(s, r.Alerts)
		if r.State != Unknown.String() {
			r.State = Inactive.String()
		}
		if v == VisibleWithoutErrors { // It may have alerts that the viewer cannot see.
			r.State = Unknown.String()
		}
		for _, alert := range r.Alerts {
			if r.State != Firing.String() {
				r.State = alert.State
			}
		}
		return r, reads || writesWithin(output) || len(r.Alerts) > 0
	}
	return nil, false
}

// coversOrdinary is scope.Scope.Covers for series that have auth.TeamLabel only if known specifies it. It modifies known.
func coversOrdinary(s *scope.Scope, known map[string]string) bool {
	if _, ok := known[auth.TeamLabel]; !ok {
		known[auth.TeamLabel] = ""
	}
	return s.Covers(known)
}

func hideError(text string) string {
	if text == "" || strings.HasPrefix(text, auth.ErrSuspended.Error()) {
		return text
	}
	return hiddenError
}

// readsWithin reports whether a query has selectors, and their equality matchers keep each within the scope.
func (a *API) readsWithin(s *scope.Scope, text string) bool {
	expr, err := a.parser.ParseExpr(text)
	if err != nil {
		return false
	}
	selects, within := false, true
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.Call:
			within = within && !query.DescribeFunction(n.Func.Name).SelectsSeries
		case *parser.VectorSelector:
			known := map[string]string{}
			for _, m := range n.LabelMatchers {
				if m.Type == labels.MatchEqual {
					known[m.Name] = m.Value
				}
			}
			selects, within = true, within && coversOrdinary(s, known)
		}
		return nil
	})
	return selects && within
}
