package app

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules"
)

// The output of `strandline self-alerts` can be in rule-files while the built-in alerts are enabled. A rule counts as
// a copy of a built-in alert if both its name and the name of its group match.

// withoutUnchangedCopies removes the rules that equal a built-in alert in groups. The built-in alerts are kept,
// because only they can be evaluated without a quorum or storage.
func withoutUnchangedCopies(groups []rules.GroupSpec) []rules.GroupSpec {
	builtIn := slices.DeleteFunc(slices.Clone(groups), func(g rules.GroupSpec) bool { return g.File != selfAlertsFile })
	return removeRules(groups, func(g *rules.GroupSpec, r *rules.Spec) bool {
		_, equal := findCopy(builtIn, g, r)
		return equal && g.File != selfAlertsFile
	})
}

// withoutEditedAlerts removes the built-in alerts of which files has only an edited copy, and returns their names.
func withoutEditedAlerts(builtIn, files []rules.GroupSpec) (kept []rules.GroupSpec, edited []string) {
	kept = removeRules(builtIn, func(g *rules.GroupSpec, r *rules.Spec) bool {
		found, equal := findCopy(files, g, r)
		if !found || equal {
			return false
		}
		edited = append(edited, r.Name)
		return true
	})
	return kept, edited
}

// findCopy reports whether groups has a copy of the rule r of group g, and whether any copy equals it.
func findCopy(groups []rules.GroupSpec, g *rules.GroupSpec, r *rules.Spec) (found, equal bool) {
	for _, other := range groups {
		if other.Name != g.Name {
			continue
		}
		sameOptions := other.Interval == g.Interval && other.Offset == g.Offset && other.Limit == g.Limit
		for _, candidate := range other.Rules {
			if candidate.Name != r.Name || candidate.Alerting != r.Alerting {
				continue
			}
			if sameOptions && sameDefinition(&candidate, r) {
				return true, true
			}
			found = true
		}
	}
	return found, false
}

func sameDefinition(a, b *rules.Spec) bool {
	return a.Query == b.Query && a.For == b.For && a.KeepFiringFor == b.KeepFiringFor &&
		labels.Equal(a.Labels, b.Labels) && labels.Equal(a.Annotations, b.Annotations)
}

// removeRules returns a copy of groups without the matching rules, and without the groups that lose all their rules.
func removeRules(groups []rules.GroupSpec, matches func(*rules.GroupSpec, *rules.Spec) bool) (kept []rules.GroupSpec) {
	for _, g := range groups {
		remaining := slices.DeleteFunc(slices.Clone(g.Rules), func(r rules.Spec) bool { return matches(&g, &r) })
		if len(remaining) > 0 || len(g.Rules) == 0 {
			g.Rules = remaining
			kept = append(kept, g)
		}
	}
	return kept
}
