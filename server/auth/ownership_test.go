package auth

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"
)

// stored returns an owner as it is read from its record.
func stored(t *testing.T, o *Owner) *Owner {
	text, err := json.Marshal(o)
	require.NoError(t, err)
	read := &Owner{}
	require.NoError(t, json.Unmarshal(text, read))
	return read
}

// changeOthers adds, renames or removes a team other than the first.
func changeOthers(t *testing.T, r *rand.Rand, teams []randomTeam, newName string) []randomTeam {
	teams = slices.Clone(teams)
	if len(teams) == 1 || r.IntN(2) == 0 {
		return append(teams, newRandomTeam(t, r, newName, pick(r, Read, Write, Editor)))
	}
	i := 1 + r.IntN(len(teams)-1)
	if r.IntN(2) == 0 {
		return slices.Delete(teams, i, i+1)
	}
	renamed := randomTeam{tokens: slices.Clone(teams[i].tokens)}
	for j := range renamed.tokens {
		renamed.tokens[j].Team = newName
	}
	if previous := teams[i].definition; previous != nil {
		renamed.definition = &Team{Name: newName, ID: pick(r, "", previous.Name), Scope: previous.Scope, AlsoReads: previous.AlsoReads}
	}
	teams[i] = renamed
	return teams
}

// TestOtherTeamsChangeNoResult also edits the rule's group between the changes, and adds rules to it.
//
//tier:long
func TestOtherTeamsChangeNoResult(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		teams := newRandomTeams(t, r)
		a := authenticatorOf(t, teams)
		owner := stored(t, OwnerOf(requestOf(t, a, "mine", "")))
		rules := []string{"a"}
		want := map[string][]string{"a": resultsOf(t, a, owner, "a")}
		for step := range 4 {
			name := fmt.Sprint("step", step)
			teams = changeOthers(t, r, teams, name)
			a = authenticatorOf(t, teams)
			require.Same(t, owner, a.UpdatedOwner(owner), "seed %d: the record needs no update", seed)
			if r.IntN(2) == 0 {
				request := requestOf(t, a, "mine", "")
				owner = stored(t, OwnerOf(request).Succeeding(request, owner, rules))
				rules = append(rules, name)
				want[name] = resultsOf(t, a, OwnerOf(request), name) // as in a new group, and in a preview
			}
			for _, rule := range rules {
				require.Equal(t, want[rule], resultsOf(t, a, owner, rule), "seed %d, step %d, rule %s", seed, step, rule)
			}
		}
	}
}

// TestReleasedRulesKeepTheirResults compares with the digests that release bbbf4ce2 computes, one per seed.
//
//tier:long
func TestReleasedRulesKeepTheirResults(t *testing.T) {
	digests, err := os.ReadFile("testdata/released_results.txt")
	require.NoError(t, err)
	for seed, want := range strings.Fields(string(digests)) {
		r := rand.New(rand.NewPCG(uint64(seed), 2))
		teams := newRandomTeams(t, r)
		a := authenticatorOf(t, teams)
		owner := releasedOwner(t, r, a)
		require.Equal(t, want, digestOf(resultsOf(t, a, owner, "a")), "seed %d, before the ownership is recorded", seed)

		owner = stored(t, a.UpdatedOwner(owner))
		a = authenticatorOf(t, changeOthers(t, r, changeOthers(t, r, teams, "first"), "second"))
		require.Equal(t, want, digestOf(resultsOf(t, a, owner, "a")), "seed %d, after other teams have changed", seed)
	}
}

func seriesFrom(t *testing.T, text string) labels.Labels {
	ls, err := parser.NewParser(parser.Options{}).ParseMetric(text)
	require.NoError(t, err)
	return ls
}

func isLabeled(t *testing.T, a *Authenticator, o *Owner, series string) bool {
	access, err := a.AccessOf(o)
	require.NoError(t, err)
	b := labels.NewBuilder(seriesFrom(t, series))
	require.NoError(t, access.Confine(b))
	return b.Get(TeamLabel) != ""
}

func TestNewRulesDoNotOwnWhatAnotherTeamReads(t *testing.T) {
	const shop = `({ns="shop"} or {job="node"})`
	for reads, want := range map[string]bool{`({ns="pay"} or {job="node"})`: true, `{job="node"}`: true, shop: false, `{ns="pay"}`: false} {
		reader := editorToken(t, "pay", "pay", reads)
		reader.Role = Read
		a := withTeams(t, nil, editorToken(t, "shop", "shop", shop), reader)
		owner := OwnerOf(requestOf(t, a, "shop", ""))
		require.Equal(t, want, isLabeled(t, a, owner, `load{job="node"}`), "if the other team reads %s", reads)
		require.False(t, isLabeled(t, a, owner, `load{ns="shop"}`), "if the other team reads %s", reads)
	}
}

func TestWarningIfRulesOwnWhatAnotherTeamReads(t *testing.T) {
	const shop = `({ns="shop"} or {job="node"})`
	const warning = `the rules of team "shop" can overwrite series in {job="node"}`
	defined := []Team{{Name: "shop", Scope: scopeFrom(t, `{ns="shop"}`), AlsoReads: scopeFrom(t, `{job="node"}`)}}
	for reads, want := range map[string]bool{
		shop:                    true,
		`{job=~"node|api"}`:     true,
		`{job="node",zone="a"}`: true,
		`{job="node"}`:          false, // New rules do not own it.
		`{job="api"}`:           false,
		`{job=~".+"}`:           false,
	} {
		editor := editorToken(t, "shop", "shop", shop)
		reader := editorToken(t, "pay", "pay", reads)
		reader.Role = Read
		a := withTeams(t, nil, editor, reader)
		require.Equal(t, want, strings.Contains(fmt.Sprint(a.Warnings()), warning), "if the other team reads %s", reads)
		owner := OwnerOf(requestOf(t, a, "shop", ""))

		a = withTeams(t, defined, editor, reader)
		require.NotContains(t, fmt.Sprint(a.Warnings()), "can overwrite")
		require.True(t, isLabeled(t, a, owner, `load{job="node"}`), "the remedy applies to existing rules")

		editor.Role = Write
		require.NotContains(t, fmt.Sprint(withTeams(t, nil, editor, reader).Warnings()), "can overwrite", "a sender has no rules")
	}
}

func TestSelectorAddedToOwnScope(t *testing.T) {
	platform := editorToken(t, "platform", "platform", `{job="node"}`)
	owner := OwnerOf(requestOf(t, withTeams(t, nil, editorToken(t, "shop", "shop", `{ns="shop"}`), platform), "shop", ""))
	widened := editorToken(t, "shop", "shop", `({ns="shop"} or {job="node"})`)
	a := withTeams(t, nil, widened, platform)
	require.True(t, isLabeled(t, a, owner, `load{job="node"}`))
	require.True(t, isLabeled(t, withTeams(t, nil, widened), a.UpdatedOwner(owner), `load{job="node"}`), "after the other team was removed")
}

func TestOwnershipOmitsUnrelatedTeams(t *testing.T) {
	var teams []Team
	for i := range 200 {
		teams = append(teams, Team{Name: fmt.Sprint("t", i), Scope: scopeFrom(t, fmt.Sprintf(`{ns=~"t%d-.*"}`, i)), AlsoReads: scopeFrom(t, `{job="node"}`)})
	}
	a := withTeams(t, teams, editorToken(t, "ci", "t1", ""))
	require.JSONEq(t, `[{"own":["{ns=~\"t1-.*\"}"],"neighbors":[{"selectors":["{job=\"node\"}"]}]}]`, OwnerOf(requestOf(t, a, "ci", "")).Ownership)
	require.Empty(t, a.Warnings())
}

func FuzzOwnership(f *testing.F) {
	f.Add(`[{"rules":["a"],"own":["{ns=\"a\"}"],"shared":["{job=\"b\"}"],"foreign":["{}"],"neighbors":[{"selectors":["{c!~\"d\"}"],"tolerated":[]}]},{}]`)
	f.Add(`[]`)
	f.Add(`[{"own":["("]}]`)
	f.Fuzz(func(t *testing.T, text string) {
		a := withTeams(t, nil, editorToken(t, "mine", "mine", `({ns="shop-a"} or {job="node"})`))
		owner := OwnerOf(requestOf(t, a, "mine", ""))
		owner.Ownership = text
		if _, err := a.AccessOf(owner); err != nil {
			require.ErrorIs(t, err, ErrSuspended)
			return
		}
		require.Equal(t, resultsOf(t, a, owner, "a"), resultsOf(t, a, a.UpdatedOwner(owner), "a"))
	})
}

func TestRemovedTeamWithRemainingAgent(t *testing.T) {
	agent := editorToken(t, "agent", "shop", `{ns="shop"}`)
	agent.Role = Write
	ci := editorToken(t, "ci", "shop", `{ns="shop"}`)
	listed := withTeams(t, []Team{{Name: "shop", Scope: ci.Scope}}, ci, agent)
	owner := listed.UpdatedOwner(OwnerOf(requestOf(t, withTeams(t, nil, ci), "ci", "")))

	restarted := withTeams(t, nil, agent)
	_, err := restarted.AccessOf(owner)
	require.ErrorIs(t, err, ErrTeamMissing)
	require.Equal(t, []string{"shop"}, restarted.MissingTeams(withTeams(t, []Team{{Name: "shop", Scope: ci.Scope}}, agent)))
	require.Empty(t, withTeams(t, nil, ci, agent).MissingTeams(listed), "an editor still defines the team")

	removed := withTeams(t, []Team{{Name: "shop", Removed: true}})
	_, err = removed.AccessOf(owner)
	require.ErrorIs(t, err, ErrSuspended)
	require.NotErrorIs(t, err, ErrTeamMissing)
	require.Empty(t, removed.MissingTeams(listed))
}

func TestMissingTeamDoesNotBlockARevocation(t *testing.T) {
	ci, pay := editorToken(t, "ci", "shop", `{ns="shop"}`), editorToken(t, "pay", "pay", `{ns="pay"}`)
	agent := editorToken(t, "agent", "shop", `{ns="shop"}`)
	agent.Role = Write
	for _, teams := range [][]Team{nil, {{Name: "shop", Scope: ci.Scope}}} {
		previous := withTeams(t, teams, ci, agent, pay)
		missing := func(tokens ...Token) []string {
			return withTeams(t, nil, append(tokens, pay)...).MissingTeams(previous)
		}
		require.Empty(t, missing())
		require.Empty(t, missing(agent))
		require.Empty(t, missing(editorToken(t, "new", "bank", `{ns="bank"}`)), "an unrelated team is added")
		require.Equal(t, []string{"shop"}, missing(editorToken(t, "ci", "store", `{ns="store"}`)), "a new team has its credential")
		require.Equal(t, []string{"shop"}, missing(editorToken(t, "new", "store", `{ns="shop"}`)), "a new team has its scope")
	}
}

func TestAlsoReadsCannotBeWritten(t *testing.T) {
	const shop, node, both = `{ns=~"shop-.*"}`, `{job="node"}`, `{job="node",ns="shop-a"}`
	for _, c := range []struct {
		team, alsoReads, credential, series string
		want                                bool
	}{
		{shop, node, "", both, false},
		{shop, node, "", `{job="api",ns="shop-a"}`, true},
		{shop, node, `({ns="shop-a"} or {job="node"})`, both, false},
		{shop, node, both, both, true},
		{"(" + shop + " or " + both + ")", node, "", both, true},
		{shop, `{ns=~".+"}`, "", both, true},
		{shop, `{job=~".+"}`, "", both, true},
		{shop, `{job="node",env="prod"}`, "", both, true},
		{shop, `{env!="prod"}`, "", both, false},
	} {
		a := withTeams(t, []Team{{Name: "shop", Scope: scopeFrom(t, c.team), AlsoReads: scopeFrom(t, c.alsoReads)}}, editorToken(t, "agent", "shop", c.credential))
		writes := Of(requestOf(t, a, "agent", "")).Writes()
		require.Equal(t, c.want, writes.Matches(seriesFrom(t, c.series)), "%+v", c)
		require.False(t, writes.Fixed().Has("env"), "also-reads must add no label: %+v", c)
	}
}

func TestOverlapWarnings(t *testing.T) {
	const shop, node = `{ns=~"shop-.*"}`, `{job="node"}`
	for _, c := range []struct{ shopReads, other, otherReads, want string }{
		{node, `{ns=~"pay-.*"}`, node, ""},
		{node, node, "", ""},
		{"", `{ns!~"shop-.*|sre"}`, "", ""},
		{"", `{ns="sre"}`, `{ns=~".+"}`, ""},
		{"", `{ns="sre"}`, node, `overlap in {job="node",ns=~"shop-.*"}`},
		{"", `{ns="sre"}`, `({job="node"} or {job="node",ns=~"shop-.*"})`, ""},
		{"", node, "", "add this selector to also-reads"},
		{`{job="node",ns=~"shop-.*"}`, node, "", ""},
		{"", node, `{job="node",ns=~"shop-.*"}`, ""},
		{"", shop, "", "in the scope of only one team"},
		{"", `{ns=~".*-prod"}`, "", "in the scope of only one team"},
	} {
		warnings := withTeams(t, []Team{{Name: "shop", Scope: scopeFrom(t, shop), AlsoReads: scopeFrom(t, c.shopReads)},
			{Name: "other", Scope: scopeFrom(t, c.other), AlsoReads: scopeFrom(t, c.otherReads)}}).Warnings()
		if c.want == "" {
			require.Empty(t, warnings, "%+v", c)
			continue
		}
		require.Len(t, warnings, 1, "%+v", c)
		require.Contains(t, warnings[0], c.want)
	}
}

func TestOperatorReadsTeamSLOsOnlyInConditions(t *testing.T) {
	operator, err := withTeams(t, []Team{{Name: "shop"}}).AccessOf(nil)
	require.NoError(t, err)
	for expr, want := range map[string]bool{
		`slo:a < 0.25`: true,
		`(100 * min_over_time(slo:a[1h])) < 25 and slo:b > 1`: true,
		`slo:a < 0.25 unless on () maintenance`:               true,
		`slo:a * on (slo) group_left (owner) owners < 0.25`:   true,
		`slo:a`:                                 false,
		`slo:a < bool 0.25`:                     false,
		`sum(slo:a) < 0.25`:                     false,
		`count(slo:a < 0.25)`:                   false,
		`absent(slo:a < 0.25)`:                  false,
		`slo:a < on (slo) slo:b`:                false,
		`up unless on () slo:a < 0.25`:          false,
		`slo:a < 0.25 or sum({job="x"})`:        false,
		`slo:a < 0.25 * scalar(slo:a)`:          false,
		`other:slo:a < 0.25`:                    false,
		`sort(slo:a < 0.25)`:                    true,
		`info(slo:a) < 0.25`:                    false,
		`histogram_quantile(0.9, slo:a) < 0.25`: false,
		`label_join(slo:a, "slo", "") < 0.25`:   false,
	} {
		reads := operator.For(expr).Reads
		require.Equal(t, want, reads.Matches(seriesFrom(t, `slo:a{slo_team="shop",strandline_team="shop"}`)), expr)
		require.False(t, reads.Matches(seriesFrom(t, `slo:a{strandline_team="shop"}`)), "%s must not read a copy", expr)
	}
}
