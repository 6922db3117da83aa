package app

import (
	"log/slog"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/server/rules"
)

// applyDefaultOfSelfAlerts adds the built-in alerts if self-alerts is not set, and somebody can receive them.
func (s *settings) applyDefaultOfSelfAlerts() error {
	if s.IsSet("self-alerts") || !s.HasAlertReceiver() {
		return nil
	}
	builtIn, err := rules.Own(ruleDefaults(s.Config))
	if err != nil {
		return err
	}

	// Without self-scraping, StrandlineMetricsMissing would fire permanently.
	var enabled []rules.GroupSpec
	if s.SelfScrapeInterval > 0 {
		s.Config = s.WithValues(map[string]string{"self-alerts": "true"})
		s.SelfAlerts = true
		enabled, s.editedAlerts = withoutEditedAlerts(builtIn, s.groups)
	}
	if !slices.ContainsFunc(enabled, isLocalGroup) {
		enabled = append(enabled, onlyStandbyAlerts(builtIn)...)
	}
	s.groups = append(s.groups, enabled...)
	return nil
}

// logSelfAlerts logs why problems of the server may go unreported.
func (s *settings) logSelfAlerts(log *slog.Logger) {
	if lacksReceiver(s.Config) {
		log.Warn(noReceiverWarning)
	}
	if len(s.editedAlerts) > 0 {
		log.Warn("rule-files replaces built-in alerts with edited or outdated copies, which cannot start to fire without a quorum or storage; "+
			"remove the copies, or set self-alerts to true to evaluate both, or to false to evaluate only rule-files", "alerts", s.editedAlerts)
	}
}

// onlyStandbyAlerts returns the local group of the built-in alerts without its rules. It runs only on a standby, which
// fills it with its own rules, because no other server could report a dead primary.
func onlyStandbyAlerts(builtIn []rules.GroupSpec) (groups []rules.GroupSpec) {
	for _, g := range builtIn {
		if isLocalGroup(g) {
			g.Rules = nil
			groups = append(groups, g)
		}
	}
	return groups
}

func isLocalGroup(g rules.GroupSpec) bool { return g.Name == condition.LocalGroupName }

// The output of `strandline self-alerts` can be in rule-files while the built-in alerts are enabled. A rule counts as
// a copy of a built-in alert if it has the same name, and its group has the name of any built-in group. Alerts have moved
// between these groups, so the copy from an earlier release can be in another one.

func isBuiltInGroupName(name string) bool {
	return name == "strandline" || name == "strandline-nodes" || name == condition.LocalGroupName
}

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
		if !isBuiltInGroupName(other.Name) || !isBuiltInGroupName(g.Name) {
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
