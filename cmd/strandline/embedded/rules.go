package embedded

import (
	"errors"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/defaults"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/slo"
)

// loadRules returns the groups and the SLOs of Options.Files. If somebody can be notified, it adds the built-in alerts.
func loadRules(o *Options) ([]rules.GroupSpec, []slo.Objective, error) {
	p := query.NewParser(&query.Options{})
	ruleDefaults := rules.Defaults{Interval: defaults.RuleInterval}
	objectives, err := wiring.LoadSLOs(o.Files, p)
	if err != nil {
		return nil, nil, err
	}
	groups, err := wiring.SLOGroups(objectives, p, ruleDefaults)
	if err != nil {
		return nil, nil, err
	}

	fromFiles, err := wiring.LoadRules(o.Files, p, ruleDefaults)
	hasOnlySLOs := errors.Is(err, wiring.ErrNoFiles) && len(objectives) > 0
	if err != nil && !hasOnlySLOs {
		return nil, nil, err
	}
	groups = append(groups, fromFiles...)
	if o.OnAlert == nil {
		return groups, objectives, nil
	}

	builtIn, err := builtInAlerts(p, ruleDefaults)
	return append(groups, builtIn...), objectives, err
}

// builtInAlerts returns the built-in alerts that can fire in this package. They must not need stored metrics.
func builtInAlerts(p parser.Parser, ruleDefaults rules.Defaults) ([]rules.GroupSpec, error) {
	groups, err := rules.Own(p, ruleDefaults)
	groups = slices.DeleteFunc(groups, func(g rules.GroupSpec) bool { return g.Name != condition.LocalGroupName })
	for i := range groups {
		groups[i].Rules = slices.DeleteFunc(groups[i].Rules, func(r rules.Spec) bool { return isAboutOmittedFeature(r.Name) })
	}
	return groups, err
}

// isAboutOmittedFeature reports whether a built-in alert is about a feature that only package app has.
func isAboutOmittedFeature(alert string) bool {
	subjects := []string{
		"AlertsNotSent", "NoAlertmanager",
		"Backup", "Object", "Tier", "Uploads",
		"Certificate", "OIDC", "Settings", "Team", "Tenant",
		"Kafka", "Kubernetes", "OTLP", "RemoteWrite", "Scrapes",
		"NoLeader", "Node", "Peer", "Primary", "Replica", "Standby",
	}
	return slices.ContainsFunc(subjects, func(subject string) bool { return strings.HasPrefix(alert, "Strandline"+subject) })
}
