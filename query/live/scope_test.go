package live

import (
	"math"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// fixedFeed returns the same batch from every poll.
type fixedFeed struct {
	model.Feed
	batch model.FeedBatch
}

func (f *fixedFeed) Poll(dst *model.FeedBatch) error { *dst = f.batch; return nil }

func TestUnionFeedReportsEachSeriesOnce(t *testing.T) {
	both, onlyB := labels.FromStrings("a", "1", "b", "1"), labels.FromStrings("b", "1")
	u := &unionFeed{
		selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "a", "1")}, {labels.MustNewMatcher(labels.MatchEqual, "b", "1")}},
		ids:       []map[uint32]uint32{{}, {}},
		feeds: []model.Feed{
			&fixedFeed{batch: model.FeedBatch{Series: []model.FeedSeries{{Labels: both}}, Samples: []model.FeedSample{{V: 1}}, Cut: 5, Reset: true, Lost: 1}},
			&fixedFeed{batch: model.FeedBatch{Series: []model.FeedSeries{{Labels: onlyB}, {ID: 1, Labels: both}},
				Samples: []model.FeedSample{{Series: 1, V: 1}, {V: 2}}, Cut: math.MinInt64, Lacks: true, Expired: 7}},
		},
	}
	var got model.FeedBatch
	require.NoError(t, u.Poll(&got))
	require.Equal(t, model.FeedBatch{Series: []model.FeedSeries{{Labels: both}, {ID: 1, Labels: onlyB}},
		Samples: []model.FeedSample{{V: 1}, {Series: 1, V: 2}}, Cut: 5, Reset: true, Lost: 1, Lacks: true, Expired: 7}, got)
}

func TestSubscribeRequiresScopeIfEngineDoes(t *testing.T) {
	store := querytest.New()
	q, err := query.New(store, &query.Options{RequireScope: true})
	require.NoError(t, err)
	hub, err := New(store, store, q, nil)
	require.NoError(t, err)
	defer hub.Close()

	for _, req := range []Request{{Query: "m"}, {Query: "sort(m)"}, {Query: "m", Samples: true}} {
		explicit, err := hub.Follow(scope.Unrestricted(t.Context()), req)
		require.NoError(t, err)
		defer explicit.Close()

		ofProgram, err := hub.Unrestricted().Follow(t.Context(), req)
		require.NoError(t, err)
		defer ofProgram.Close()
		require.Same(t, explicit.sub.e, ofProgram.sub.e)

		_, err = hub.Follow(t.Context(), req)
		require.ErrorIs(t, err, scope.ErrMissing)
	}
}
