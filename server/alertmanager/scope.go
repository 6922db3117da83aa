package alertmanager

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model/scope"
)

var errOutsideScope = errors.New("it could match alerts outside your scope, or shared ones; include the labels that your scope requires, or " + auth.TeamLabel +
	" if the alert has it. They must not be external labels or be changed by alert relabeling")

// sharedWarning is reported with a silence that a team has created for alerts that no team owns.
const sharedWarning = "this silence also mutes shared alerts for other teams; to prevent such silences, define the teams in teams"

// teamMatcher keeps the silence of a client with a scope from matching the alerts that have another value of
// auth.TeamLabel than its own. It also records the team that owns the silence and, by the order of the alternatives,
// whether it matches shared alerts.
func teamMatcher(value string, isShared bool) matcher {
	switch {
	case value == "":
		return matcher{Name: auth.TeamLabel}
	case isShared:
		return matcher{Name: auth.TeamLabel, Value: "|" + regexp.QuoteMeta(value), IsRegex: true}
	}
	return matcher{Name: auth.TeamLabel, Value: regexp.QuoteMeta(value) + "|", IsRegex: true}
}

// owner returns the arguments of the teamMatcher of a silence. The value is quoted, and "" if it has none.
func (s silence) owner() (value string, isShared bool) {
	for _, m := range s.Matchers {
		if m.Name != auth.TeamLabel || !m.IsRegex {
			continue
		}
		if value, ok := strings.CutPrefix(m.Value, "|"); ok {
			return value, true
		}
		if value, ok := strings.CutSuffix(m.Value, "|"); ok {
			return value, false
		}
	}
	return "", false
}

// isOfTeam reports whether a member of a team has created the silence. A narrower scope adds a suffix to the name.
func (s silence) isOfTeam(team string) bool {
	owner, _ := s.owner()
	return team != "" && strings.HasPrefix(owner+"/", regexp.QuoteMeta(team)+"/")
}

// withinScope returns a function that reports whether a silence can match only alerts whose ALERTS series
// is in s, apart from those with a team label that it does not specify. Alertmanager receives alerts with external
// labels and after relabeling, so a matcher proves nothing if either could have produced its label.
func (a *SilenceAPI) withinScope(s *scope.Scope, team string) func(silence) bool {
	external, targets := a.externalLabels(), a.sender.targets()
	return func(one silence) bool {
		owner, isShared := one.owner()
		if s != nil && team != "" && owner != "" && !isShared && !one.isOfTeam(team) {
			return false
		}
		known := map[string]string{auth.TeamLabel: ""}
		for _, m := range one.Matchers {
			isExternal := m.Value != "" && external.Get(m.Name) == m.Value
			if m.isEquality() && !isExternal && !slices.ContainsFunc(targets, func(t *target) bool { return t.group.Load().changesLabel(m.Name) }) {
				known[m.Name] = m.Value
			}
		}
		known[model.MetricNameLabel] = "ALERTS"
		return s.Covers(known)
	}
}

// changesLabel reports whether the relabeling rules of g could set or remove a label.
func (g *Group) changesLabel(name string) bool {
	return slices.ContainsFunc(g.Relabel, func(r *relabel.Config) bool {
		if r.Action == relabel.LabelDrop || r.Action == relabel.LabelKeep {
			return r.Regex.MatchString(name) == (r.Action == relabel.LabelDrop)
		}
		return r.Action == relabel.LabelMap || r.TargetLabel == name || strings.Contains(r.TargetLabel, "$")
	})
}

// filterSilences returns a copy of sources, which concurrent requests share, with only the visible silences and
// their alerts in s and warnings.
func filterSilences(sources []silenceSource, s *scope.Scope, visible func(silence) bool) []silenceSource {
	filter := func(all []silence) []silence {
		kept := slices.DeleteFunc(slices.Clone(all), func(one silence) bool { return !visible(one) })
		for i := range kept {
			if _, isShared := kept[i].owner(); isShared {
				kept[i].Warning = sharedWarning
			}
		}
		for i := 0; s != nil && i < len(kept); i++ {
			kept[i].Alerts = slices.DeleteFunc(slices.Clone(kept[i].Alerts), func(alert labels.Labels) bool {
				return !s.Matches(labels.NewBuilder(alert).Set(model.MetricNameLabel, "ALERTS").Labels())
			})
		}
		return kept
	}
	sources = slices.Clone(sources)
	for i := range sources {
		sources[i].Silences = filter(sources[i].Silences)
		sources[i].Pending = filter(sources[i].Pending)
	}
	return sources
}
