package engine

import (
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestSeriesRefsSelectTheRightSeries(t *testing.T) {
	const series = 40
	var refs []*model.SeriesRef
	for _, s := range pods("m", 0, series, start).Series {
		refs = append(refs, new(model.NewSeriesRef(string(s.Key))))
	}
	write := func(f *fixture, step string, first int) {
		f.clock.Advance(time.Minute)
		now := f.clock.Now()
		b := pods("m", first, series, now)
		b.Refs = refs
		f.stores(b, series-first, "")
		want, got := map[string][]float64{}, map[string][]float64{}
		for i, s := range b.Series {
			want[model.LabelsOf(string(s.Key)).String()] = []float64{b.V[i]}
		}
		for name, columns := range f.readRange(now.UnixMilli(), now.UnixMilli(), labels.MustNewMatcher(labels.MatchEqual, "job", "api")) {
			if len(columns.V) > 0 {
				got[name] = columns.V
			}
		}
		require.Equal(t, want, got, step)
	}
	f := newFixture(t, Options{Shards: 1})
	write(f, "new series", 0)
	unnumbered := *refs[0]
	write(f, "known series", 0)
	require.NotEqual(t, unnumbered, *refs[0], "the reference gets a number")
	write(f, "by number", 0)
	write(f, "references at the wrong positions", 1)

	require.NoError(t, f.committer.Commit(t.Context(), appendDrop(nil, 0, []uint32{1, 2, 3})))
	require.Equal(t, series-3, f.Stats().Series, "active series after the eviction")
	write(f, "evicted", 0)
	write(f, "evicted and known", 0)

	other := newFixture(t, Options{Shards: 1})
	reversed := pods("m", 0, series, start)
	slices.Reverse(reversed.Series)
	other.append(reversed)
	other.append(pods("other", 0, series, start))
	write(other, "another database", 0)
	write(f, "the first database", 0)

	require.NoError(t, splitTo(f.DB, 2))
	write(f, "split", 0)
	write(f, "split and by number", 0)
}
