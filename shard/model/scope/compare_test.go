package scope

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

// TestComparisonsAreSound checks Contains, IsEmpty and merged selectors against all series with two labels.
func TestComparisonsAreSound(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	values := []string{"", "1", "2", "3"}
	var series []labels.Labels
	for _, a := range values {
		for _, b := range values {
			series = append(series, labels.NewBuilder(labels.EmptyLabels()).Set("a", a).Set("b", b).Labels())
		}
	}
	randomScope := func() (s *Scope) {
		for range 1 + r.IntN(2) {
			selectors := make([][]*labels.Matcher, 1+r.IntN(3))
			for i := range selectors {
				for _, name := range []string{"a", "b"}[r.IntN(2):] {
					kind := []labels.MatchType{labels.MatchEqual, labels.MatchEqual, labels.MatchNotEqual}[r.IntN(3)]
					selectors[i] = append(selectors[i], labels.MustNewMatcher(kind, name, values[r.IntN(3)]))
				}
			}
			s = s.Narrow(New(selectors[0], selectors[1:]...))
		}
		return s
	}
	contained, empty := 0, 0
	for range 5000 {
		outer, inner := randomScope(), randomScope()
		require.True(t, outer.Contains(outer.Narrow(inner)), "%s must contain a narrower scope", outer)
		if outer.Contains(inner) {
			contained++
			require.False(t, slices.ContainsFunc(series, func(ls labels.Labels) bool { return inner.Matches(ls) && !outer.Matches(ls) }), "%s contains %s", outer, inner)
		}
		if inner.IsEmpty() {
			empty++
			require.False(t, slices.ContainsFunc(series, inner.Matches), "%s is empty", inner)
		}
		merged, err := inner.Restrict(nil)
		require.NoError(t, err)
		for _, ls := range series {
			selected := slices.ContainsFunc(merged, func(ms []*labels.Matcher) bool { return labels.Selector(ms).Matches(ls) })
			require.Equal(t, inner.Matches(ls), selected, "%s in %s", ls, inner)
		}
	}
	require.Greater(t, min(contained, empty), 100, "both results must be common")
}
