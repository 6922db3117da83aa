package auth

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/scope"
)

// pairwiseOverlaps returns the warnings about the selectors that a team can change, by comparing them with those of each team.
func pairwiseOverlaps(t *team) []string {
	found := map[string]bool{}
	for _, other := range t.others() {
		listed := slices.Concat(other.own, other.shared)
		for _, own := range t.changes {
			for _, ms := range listed {
				both := slices.Concat(own, ms)
				isReadOnly := func(read selector) bool { return !usesLabelsOf(read, own) && scope.New(read).Contains(scope.New(both)) }
				isIntended := func(read selector) bool { return grants(read, own) && scope.New(read).Contains(scope.New(both)) }
				isResolved := slices.ContainsFunc(selectorsOf(t.AlsoReads), isReadOnly) || slices.ContainsFunc(without(listed, other.changes), isIntended)
				if !areDisjoint(own, ms) && hasExample(both) && !isResolved {
					found[t.overlapWarning(own, other, ms)] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

//tier:long
func TestIndexFindsAllOverlaps(t *testing.T) {
	for seed := range uint64(300) {
		teams := authenticatorOf(t, newRandomTeams(t, rand.New(rand.NewPCG(seed, 3)))).teams[""].others()
		f := newOverlapFinder(teams)
		for _, team := range teams {
			clear(f.found)
			for _, own := range team.changes {
				for _, l := range f.overlapping(team, own) {
					f.addOverlap(team, own, l)
				}
			}
			require.Equal(t, pairwiseOverlaps(team), slices.Sorted(maps.Keys(f.found)), "seed %d, team %s", seed, team.Name)
		}
	}
}

//tier:long
func TestWorkPerTeamIsConstant(t *testing.T) {
	for _, c := range []struct{ scope, alsoReads string }{
		{scope: `{cluster="prod",ns="team%d"}`},
		{scope: `{ns=~"team%d-.*"}`, alsoReads: `{ns="shared"}`},
		{scope: `{ns=~"a%[1]d|b%[1]d"}`, alsoReads: `{job="node"}`},
		{scope: `({ns="team%[1]d"} or {job="team%[1]d"})`}, // Each team overlaps with all others.
	} {
		allocationsPerTeam := func(n int) float64 {
			var o Options
			for i := range n {
				name := fmt.Sprint("team", i)
				o.Teams = append(o.Teams, Team{Name: name, Scope: scopeFrom(t, fmt.Sprintf(c.scope, i)), AlsoReads: scopeFrom(t, c.alsoReads)})
				o.Tokens = append(o.Tokens, editorToken(t, name, name, ""))
			}
			return testing.AllocsPerRun(1, func() {
				a, err := New(&o)
				require.NoError(t, err)
				a.Warnings()
			}) / float64(n)
		}
		require.Less(t, allocationsPerTeam(400), 1.3*allocationsPerTeam(100), c.scope)
	}
}
