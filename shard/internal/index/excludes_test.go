package index

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/internal/postings"
	"github.com/strandline-db/strandline/shard/model"
)

// Excludes must never hide a series, and must recognize most selective requests that match nothing.
func TestExcludes(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	names := []string{"a", "b", "c", "d"}
	value := func(name int) string {
		return []string{"", strconv.Itoa(rng.IntN(1 << (3 * name)))}[min(1, rng.IntN(8))]
	}
	m := NewMem()
	for id := range uint32(500) {
		ls := labels.FromStrings("__name__", "m", "a", value(0), "b", value(1), "c", value(2), "d", value(3))
		m.Add(id, string(model.AppendKey(nil, ls)))
	}
	empty, excluded := 0, 0
	for range 3000 {
		var matchers []*labels.Matcher
		for range rng.IntN(postings.UsualLists + 4) {
			name := rng.IntN(len(names))
			kind := []labels.MatchType{labels.MatchNotEqual, labels.MatchEqual}[min(1, rng.IntN(6))]
			matchers = append(matchers, labels.MustNewMatcher(kind, names[name], value(name)))
		}
		ids, err := Select(m, matchers)
		require.NoError(t, err)
		if len(ids) == 0 {
			empty++
		}
		if m.Excludes(matchers) {
			require.Empty(t, ids, "%v", matchers)
			excluded++
		}
	}
	require.Greater(t, excluded, empty/2)
}
