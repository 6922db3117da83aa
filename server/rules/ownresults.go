package rules

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/teamresults"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// This file applies package teamresults to documents and rules.

// teamMetricNames returns the metrics that the rules and SLOs of all teams record.
func teamMetricNames(documents []*Document) map[string]bool {
	names := map[string]bool{}
	for _, d := range documents {
		for _, g := range d.Groups {
			for _, r := range g.Rules {
				if d.Team != "" && !r.Alerting {
					names[r.Name] = true
				}
			}
		}
	}
	return names
}

// recordedNames returns the metrics that the rule groups of each team record.
func recordedNames(documents []*Document) map[string]map[string]bool {
	byTeam := map[string]map[string]bool{}
	for _, d := range documents {
		if d.Team == "" || d.Kind != groupKind {
			continue
		}
		if byTeam[d.Team] == nil {
			byTeam[d.Team] = map[string]bool{}
		}
		for _, g := range d.Groups {
			for _, r := range g.Rules {
				byTeam[d.Team][r.Name] = byTeam[d.Team][r.Name] || !r.Alerting
			}
		}
	}
	return byTeam
}

// withOwnResults returns the group with Spec.withOwnResults set for the rules that read any of the recorded metrics.
func (g GroupSpec) withOwnResults(recorded map[string]bool) GroupSpec {
	if len(recorded) == 0 {
		return g
	}
	g.Rules = slices.Clone(g.Rules)
	for i, r := range g.Rules {
		g.Rules[i].withOwnResults = r.selectors.Rewrite(recorded)
	}
	return g
}

// expression returns the expression to evaluate with the access of ctx.
func (s *Spec) expression(ctx context.Context) string { return s.ExpressionFor(auth.AccessIn(ctx)) }

// ExpressionFor returns the expression that is evaluated with an access. It differs from Query if the rule reads
// results of its team.
func (s *Spec) ExpressionFor(access *auth.Access) string {
	return s.withOwnResults.For(access, s.Query)
}

// hiddenInput returns a warning if a rule without a scope selects a series that exists only with auth.TeamLabel, which it
// does not see. ctx must be unrestricted.
func (o *Options) hiddenInput(ctx context.Context, recorded *teamresults.Metrics, g *GroupSpec, s *Spec, access *auth.Access, ts time.Time) []string {
	if g.File == SLOFile {
		return nil
	}
	return teamresults.HiddenInputWarnings(recorded.IgnoredBy(access, s.Query), func(check string) (promql.Vector, error) {
		ctx, read := g.party().Hold(ctx, o.Budget, "rules: "+s.Name, check)
		defer read.Close()
		return o.Query(scope.Unrestricted(ctx), check, ts) // It looks for the series that the scope of the rule excludes.
	})
}
