package alertmanager

import (
	"context"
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

// isOfOtherTeam reports whether a member of another team has created the silence for alerts that its team owns.
func (s silence) isOfOtherTeam(team string) bool {
	owner, isShared := s.owner()
	return team != "" && owner != "" && !isShared && !s.isOfTeam(team)
}

// withinScope returns a function that reports whether a silence can match only alerts whose ALERTS series
// is in s, apart from those with a team label that it does not specify. Alertmanager receives alerts with external
// labels and after relabeling, so a matcher proves nothing if either could have produced its label.
func (a *SilenceAPI) withinScope(s *scope.Scope) func(silence) bool {
	if s == nil {
		return func(silence) bool { return true }
	}
	external, targets := a.externalLabels(), a.sender.targets()
	return func(one silence) bool {
		var proven []*labels.Matcher
		team := ""
		for _, given := range one.Matchers {
			isRelabeled := slices.ContainsFunc(targets, func(t *target) bool { return t.group.Load().changesLabel(given.Name) })
			if isRelabeled || given.Name == model.MetricNameLabel || given.Name == auth.TeamLabel && !given.isEquality() {
				continue
			}
			m, err := given.compile()
			switch {
			case err != nil, external.Has(m.Name) && m.Matches(external.Get(m.Name)):
			case m.Name == auth.TeamLabel:
				team = m.Value
			default:
				proven = append(proven, m)
			}
		}
		proven = append(proven, equalMatcher(auth.TeamLabel, team), equalMatcher(model.MetricNameLabel, "ALERTS"))
		return isWithin(proven, s) || isEachValueWithin(proven, s)
	}
}

func equalMatcher(name, value string) *labels.Matcher {
	return &labels.Matcher{Type: labels.MatchEqual, Name: name, Value: value}
}

// isWithin reports whether it is certain that all series that satisfy the matchers are in s.
func isWithin(matchers []*labels.Matcher, s *scope.Scope) bool {
	isUnproven := func(required *labels.Matcher) bool {
		return !slices.ContainsFunc(matchers, func(m *labels.Matcher) bool { return implies(m, required) })
	}
	for _, union := range s.Unions() {
		if !slices.ContainsFunc(union, func(required []*labels.Matcher) bool { return !slices.ContainsFunc(required, isUnproven) }) {
			return false
		}
	}
	return true
}

// isEachValueWithin is isWithin for a regex with alternatives, such as a|b, that are in different selectors of s.
func isEachValueWithin(matchers []*labels.Matcher, s *scope.Scope) bool {
	return slices.ContainsFunc(matchers, func(m *labels.Matcher) bool {
		isOutside := func(value string) bool {
			return !isWithin(append(slices.Clip(matchers), equalMatcher(m.Name, value)), s)
		}
		return m.Type == labels.MatchRegexp && len(m.SetMatches()) > 0 && !slices.ContainsFunc(m.SetMatches(), isOutside)
	})
}

// implies reports whether it is certain that every value that m accepts satisfies required.
func implies(m, required *labels.Matcher) bool {
	switch {
	case m.Name != required.Name:
		return false
	case m.Type == required.Type && m.Value == required.Value:
		return true
	case m.Type == labels.MatchEqual:
		return required.Matches(m.Value)
	case m.Type != labels.MatchRegexp:
		return false
	case len(m.SetMatches()) > 0:
		return !slices.ContainsFunc(m.SetMatches(), func(value string) bool { return !required.Matches(value) })
	}
	prefix := required.Prefix()
	acceptsAnySuffix := required.Type == labels.MatchRegexp && (required.Value == prefix+".*" || required.Value == regexp.QuoteMeta(prefix)+".*")
	return acceptsAnySuffix && strings.HasPrefix(m.Prefix(), prefix)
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

// filterSilences returns a copy of sources, which concurrent requests share, with the silences that a request can see.
// These are the silences within its scope, and those of any team that mute an active alert in its scope.
func (a *SilenceAPI) filterSilences(request context.Context, sources []silenceSource) []silenceSource {
	reads := scope.Of(request)
	isReadable, isOwned := a.withinScope(reads), a.ownedBy(request)
	isHidden := func(alert labels.Labels) bool {
		return !reads.Matches(labels.NewBuilder(alert).Set(model.MetricNameLabel, "ALERTS").Labels())
	}
	filter := func(all []silence) []silence {
		kept := all[:0:0]
		for _, one := range all {
			if reads != nil {
				one.Alerts = slices.DeleteFunc(slices.Clone(one.Alerts), isHidden)
			}
			owner, isShared := one.owner()
			switch {
			case isReadable(one):
				one.ReadOnly = !isOwned(one)
			case owner != "" && len(one.Alerts) > 0:
				one.ReadOnly = true
				// Unlike equality matchers, the others can contain values that no visible alert has.
				one.Matchers = slices.DeleteFunc(slices.Clone(one.Matchers), func(m matcher) bool { return !m.isEquality() && m.Name != auth.TeamLabel })
			default:
				continue
			}
			if isShared {
				one.Warning = sharedWarning
			}
			kept = append(kept, one)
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
