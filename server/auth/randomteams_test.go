package auth

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

// This file uses only names that release bbbf4ce2 has, so that it can generate testdata/released_results.txt there.

// randomTeam is a team with its credentials. The first is named like the team. definition is nil unless it is listed.
type randomTeam struct {
	definition *Team
	tokens     []Token
}

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

func randomScope(r *rand.Rand) string {
	var selectors []string
	for range 1 + r.IntN(2) {
		selectors = append(selectors, pick(r, `{ns=~"shop-.*"}`, `{ns=~"pay-.*"}`, `{ns="shop-a"}`, `{ns=~"shop-b|pay-a"}`, `{ns=~".+"}`, `{ns!="pay-a"}`,
			`{job="node"}`, `{job="node"}`, `{job="ksm"}`, `{job=~".+"}`, `{job="node",ns=~"shop-.*"}`, `{env="prod"}`, `{__name__="a"}`))
	}
	return "(" + strings.Join(selectors, " or ") + ")"
}

func newRandomTeam(t *testing.T, r *rand.Rand, name string, role Role) randomTeam {
	team := randomTeam{tokens: []Token{editorToken(t, name, name, "")}}
	team.tokens[0].Role = role
	if r.IntN(2) == 0 {
		team.definition = &Team{Name: name, Scope: scopeFrom(t, randomScope(r)), AlsoReads: scopeFrom(t, pick(r, "", randomScope(r)))}
		return team
	}
	team.tokens[0].Scope = scopeFrom(t, randomScope(r))
	if r.IntN(3) == 0 {
		second := editorToken(t, name+"-second", name, randomScope(r))
		second.Role = pick(r, Read, Write, Editor)
		team.tokens = append(team.tokens, second)
	}
	return team
}

// newRandomTeams returns the team "mine", which has an editor, followed by others.
func newRandomTeams(t *testing.T, r *rand.Rand) []randomTeam {
	teams := []randomTeam{newRandomTeam(t, r, "mine", Editor)}
	for i := range r.IntN(4) {
		teams = append(teams, newRandomTeam(t, r, fmt.Sprint("other", i), pick(r, Read, Write, Editor)))
	}
	return teams
}

func authenticatorOf(t *testing.T, teams []randomTeam) *Authenticator {
	var definitions []Team
	var tokens []Token
	for _, team := range teams {
		if team.definition != nil {
			definitions = append(definitions, *team.definition)
		}
		tokens = slices.Concat(tokens, team.tokens)
	}
	return withTeams(t, definitions, tokens...)
}

// releasedOwner returns the owner that an earlier release has stored for the team "mine".
func releasedOwner(t *testing.T, r *rand.Rand, a *Authenticator) *Owner {
	o := OwnerOf(requestOf(t, a, "mine", pick(r, "", "", `{tenant="x"}`)))
	if r.IntN(4) == 0 {
		return &Owner{Author: o.Author, Scope: o.Scope}
	}
	return &Owner{Author: o.Author, Scope: o.Scope, Basis: o.Basis, Within: o.Within}
}

// resultsOf returns what a rule reads, and the labels of its series and alerts for all combinations of some labels.
func resultsOf(t *testing.T, a *Authenticator, o *Owner, rule string) []string {
	access, err := a.AccessOf(o)
	require.NoError(t, err)
	results := []string{access.Reads.String()}
	for _, ns := range []string{"", "shop-a", "shop-b", "pay-a", "system"} {
		for _, job := range []string{"", "node", "ksm"} {
			for _, env := range []string{"", "prod"} {
				series := labels.NewBuilder(labels.FromStrings("__name__", rule)).Set("ns", ns).Set("job", job).Set("env", env)
				alert := labels.NewBuilder(series.Labels()).Set("__name__", "ALERTS").Set("alertname", rule)
				require.NoError(t, access.Confine(series))
				require.NoError(t, access.ConfineAlert(alert))
				results = append(results, series.Labels().String(), alert.Labels().String())
			}
		}
	}
	return results
}

func digestOf(results []string) string {
	sum := sha256.Sum256([]byte(strings.Join(results, "\n")))
	return fmt.Sprintf("%x", sum[:4])
}
