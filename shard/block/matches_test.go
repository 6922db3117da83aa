package block

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestMatchersAreEvaluatedOnce(t *testing.T) {
	in := benchFleet()[:2000]
	in[70].key = model.AppendKeyLabel(in[70].key, "zz", "rare")
	fsys := vfs.NewMem()
	writeBlock(t, fsys, "b", 0, in)
	uncached := openBlock(t, fsys, "b")
	r, err := NewCache(32<<20).Open(fsys, "b")
	require.NoError(t, err)
	defer r.Close()
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, m := range []*labels.Matcher{
		labels.MustNewMatcher(labels.MatchRegexp, "__name__", ".*001.*"),
		labels.MustNewMatcher(labels.MatchRegexp, "__name__", ".*002.*"),
		labels.MustNewMatcher(labels.MatchRegexp, "instance", ".*002.*"),
		labels.MustNewMatcher(labels.MatchNotRegexp, "instance", ".*002.*|"),
		labels.MustNewMatcher(labels.MatchRegexp, "instance", ".*none.*"),
	} {
		ms := []*labels.Matcher{m}
		wantOrds, err := uncached.Select(ms)
		require.NoError(t, err)
		wantNames, err := index.LabelNames(uncached, ms)
		require.NoError(t, err)
		_, err = index.Select(index.Cancelable(canceled, r), ms)
		require.ErrorIs(t, err, context.Canceled)

		var want CacheStats
		for range 2 {
			want = r.cache.Stats()
			ords, err := index.Select(index.Cancelable(t.Context(), r), ms)
			require.NoError(t, err)
			require.Equal(t, wantOrds, ords, m)
			clear(ords) // The caller owns them.
			names, err := r.NamesOf(ms)
			require.NoError(t, err)
			require.ElementsMatch(t, wantNames, names, m)
		}
		want.Hits += 2
		require.Equal(t, want, r.cache.Stats(), "the repetition of %s", m)
	}
}

func TestAmongSkipsOtherValues(t *testing.T) {
	in := benchFleet()[:2000]
	fsys := vfs.NewMem()
	writeBlock(t, fsys, "b", 0, in)
	r := openBlock(t, fsys, "b")
	rng := rand.New(rand.NewPCG(1, 1))
	for count := range 100 {
		var ords []uint32
		var want, got []string
		for _, ord := range rng.Perm(len(in))[:count+1] {
			ords = append(ords, uint32(ord))
			want = append(want, in[ord].labels.Get("instance"))
		}
		require.NoError(t, r.Among(index.SortSet(ords)).Values("instance", "", nil, func(value string, _ []uint32) error {
			got = append(got, value)
			return nil
		}))
		slices.Sort(want)
		require.Equal(t, slices.Compact(want), got)
	}
}

func TestRepeatedSelectionsAreCached(t *testing.T) {
	in := benchFleet()[:2000]
	fsys := vfs.NewMem()
	writeBlock(t, fsys, "b", 0, in)
	uncached := openBlock(t, fsys, "b")
	r, err := NewCache(32<<20).Open(fsys, "b")
	require.NoError(t, err)
	defer r.Close()

	// The selectors differ only in the type or the value of one matcher.
	name := labels.MustNewMatcher(labels.MatchEqual, "__name__", in[70].labels.Get("__name__"))
	instance := in[70].labels.Get("instance")
	for _, m := range []*labels.Matcher{
		labels.MustNewMatcher(labels.MatchEqual, "instance", instance),
		labels.MustNewMatcher(labels.MatchNotEqual, "instance", instance),
		labels.MustNewMatcher(labels.MatchEqual, "instance", "none"),
	} {
		ms := []*labels.Matcher{name, m}
		want, err := index.Select(uncached, ms)
		require.NoError(t, err)

		var before CacheStats
		for range 4 {
			before = r.cache.Stats()
			ords, err := r.Select(ms)
			require.NoError(t, err)
			require.True(t, slices.Equal(want, ords), m)
			clear(ords) // The caller owns them.
		}
		before.Hits++
		require.Equal(t, before, r.cache.Stats(), "the repetition of %s", m)
	}
}
