package engine

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestLimitedStreamHasOnlyTheFirstSeries(t *testing.T) {
	const series = 4000
	f := newFixture(t, Options{})
	labelsOf := func(list []model.Series) (texts []string) {
		for _, s := range list {
			texts = append(texts, s.Labels().String())
		}
		return texts
	}

	// check returns the number of series in the stream.
	check := func(limit int, minT int64) int {
		req := requestFor("m")
		req.MinT = minT
		all, err := f.Select(t.Context(), req)
		require.NoError(t, err)
		defer all.Close()

		req.Limit = limit
		streams, err := f.Reader().SelectStreams(t.Context(), []*model.SelectRequest{req}, model.StreamOptions{Together: "replica"})
		require.NoError(t, err)
		defer model.CloseStreams(streams)
		got, err := streams[0].Piece(t.Context(), 0)
		require.NoError(t, err)

		want := labelsOf(all.Series[:min(limit, len(all.Series))])
		require.Equal(t, want, labelsOf(got[:min(limit, len(got))]), "limit %d", limit)
		return len(got)
	}

	later := start.Add(time.Minute)
	for stage, write := range []func(){
		func() { f.append(pods("m", 0, series, start)) },
		func() { f.flush() },
		func() { // Some series are in the head and in a block, and the labels of the first are a prefix of the others.
			b := pods("m", series/4, series+100, later)
			b.Add(labels.FromStrings("__name__", "m"), later, 1)
			f.append(b)
		},
	} {
		write()
		for _, limit := range []int{1, 101, 150} {
			require.Equal(t, limit, check(limit, 0), "stage %d", stage)
			check(limit, later.UnixMilli())
		}
		check(series/2, 0)
	}
}
