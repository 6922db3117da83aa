package scope

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func parsed(t *testing.T, selectors ...string) *Scope {
	t.Helper()
	s, err := Parse(selectors)
	require.NoError(t, err)
	return s
}

// TestRestrictMatchesDefinition checks random scopes, with values that need quoting, against all label sets.
func TestRestrictMatchesDefinition(t *testing.T) {
	names, values := []string{"a", `b} or {"`}, []string{"", "x", "x|y", ".", `"} and {`, "é\n\ufffd"}
	r := rand.New(rand.NewPCG(1, 2))
	selector := func() (ms []*labels.Matcher) {
		for range r.IntN(3) {
			ms = append(ms, labels.MustNewMatcher(labels.MatchType(r.IntN(6)%4%(1+r.IntN(4))), names[r.IntN(2)], values[r.IntN(len(values))]))
		}
		return ms
	}
	matchesAny := func(all [][]*labels.Matcher, ls labels.Labels) bool {
		return slices.ContainsFunc(all, func(ms []*labels.Matcher) bool { return labels.Selector(ms).Matches(ls) })
	}
	for range 3000 {
		first, second := [][]*labels.Matcher{selector(), selector(), selector()}[r.IntN(3):], [][]*labels.Matcher{selector(), selector()}
		original := New(first[0], first[1:]...).Narrow(New(second[0], second[1]))
		s, err := FromString(original.String())
		require.NoError(t, err, "%s", original)
		require.Equal(t, original.String(), s.String())
		request := selector()
		restricted, err := s.Restrict(request)
		require.NoError(t, err)
		require.NotEmpty(t, restricted)
		for i := range len(values) * len(values) {
			ls := labels.FromStrings(names[0], values[i%len(values)], names[1], values[i/len(values)])
			inScope := matchesAny(first, ls) && matchesAny(second, ls)
			if s.Matches(ls) != inScope || matchesAny(restricted, ls) != (inScope && labels.Selector(request).Matches(ls)) {
				t.Fatalf("scope %s, request %v, series %s: restricted to %v", s, request, ls, restricted)
			}
		}
	}
}

func TestRestrictLimitsSelectors(t *testing.T) {
	var values, pairs []string
	for i := range maxSelectors + 1 {
		values, pairs = append(values, fmt.Sprintf(`{a="%d"}`, i)), append(pairs, fmt.Sprintf(`{a="%d",b="%[1]d"}`, i))
	}
	one, err := parsed(t, values...).Restrict(nil)
	require.NoError(t, err)
	require.Len(t, one, 1)
	_, err = parsed(t, pairs...).Restrict(nil)
	require.ErrorIs(t, err, model.ErrLimit)
}

func TestInvalidScopesAreErrors(t *testing.T) {
	for _, selectors := range [][]string{nil, {""}, {`{a=}`}, {`{a=~"("}`}, {`sum(a)`}} {
		_, err := Parse(selectors)
		require.Error(t, err, "%q", selectors)
	}
	for _, text := range []string{" ", "()", `{a="1"} or `, `{a="1"} and `, `{a="1"} unless {b="2"}`, `{a="1`} {
		_, err := FromString(text)
		require.Error(t, err, text)
	}
}

func TestFixedLabels(t *testing.T) {
	s := parsed(t, `{a="1",b="1",c=""}`, `{a="1",b="2",c=""}`).Narrow(parsed(t, `{d="1",e=~"1"}`))
	require.Equal(t, `{a="1", d="1"}`, s.Fixed().String())
}

func TestWithOnlyNarrows(t *testing.T) {
	ctx := With(context.Background(), parsed(t, `{b="2"}`, `{a="1"}`))
	require.Equal(t, `({a="1"} or {b="2"}) and {c="3"}`, Of(With(With(ctx, nil), parsed(t, `{c="3"}`))).String())
}

// FuzzFromString checks that the canonical text of any accepted scope parses to the same scope.
func FuzzFromString(f *testing.F) {
	for _, text := range []string{"", `{}`, `up`, `{a="1"}`, `({a=~"x.*"} or {"b}"!="\ufffd"}) and {c!~"3|4"}`, `{a="1"} or `} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := FromString(text)
		if err != nil {
			return
		}
		require.Equal(t, text == "", s == nil, "only the empty text is unrestricted")
		again, err := FromString(s.String())
		require.NoError(t, err, "%s", s)
		require.Equal(t, s.String(), again.String())
	})
}
