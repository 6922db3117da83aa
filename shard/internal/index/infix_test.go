package index

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

func TestMatchFuncEqualsMatches(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	random := func(parts []string, maxParts int) string {
		var b strings.Builder
		for range rng.IntN(maxParts + 1) {
			b.WriteString(parts[rng.IntN(len(parts))])
		}
		return b.String()
	}
	inPatterns := []string{"a", "a", "a", "b", "b", "-", "é", "\n", ".", "|", `\`, "?", "\uFFFD"}
	inValues := []string{"a", "a", "a", "a", "b", "b", "-", "é", "\n", ".", "\xff"}
	infixes := 0
	for range 3000 {
		m, err := labels.NewMatcher(labels.MatchType(rng.IntN(4)), "l", ".*"+random(inPatterns, 4)+".*")
		if err != nil {
			continue
		}
		if _, ok := infixOf(m); ok {
			infixes++
		}
		matches := matchFunc(m)
		for range 20 {
			value := random(inValues, []int{5, 80}[rng.IntN(2)])
			if got, want := matches(value), m.Matches(value); got != want {
				t.Fatalf("%s for %q: got %t, want %t", m, value, got, want)
			}
		}
	}
	if infixes < 300 {
		t.Errorf("only %d patterns were searched as infixes", infixes)
	}
}
