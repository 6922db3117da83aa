package query_test

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// storeOfTwoTeams returns a store with one series m of each of two teams, which have a sample at the given time.
func storeOfTwoTeams(t *testing.T, at time.Time) *querytest.Store {
	b := &model.Batch{}
	for _, team := range []string{"a", "b"} {
		b.Add(labels.FromStrings("__name__", "m", "team", team), at, 1)
	}
	store := querytest.New()
	_, err := store.Append(t.Context(), b)
	require.NoError(t, err)
	return store
}

func TestScopedReaderRejectsContextWithoutScope(t *testing.T) {
	store := storeOfTwoTeams(t, time.Unix(1, 0))
	req := &model.SelectRequest{MaxT: 2000, Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}}

	reads := map[string]func(context.Context, model.Reader) error{
		"Select": func(ctx context.Context, r model.Reader) error {
			selection, err := model.Select(ctx, r, req)
			if err == nil {
				selection.Close()
			}
			return err
		},
		"SelectStreams": func(ctx context.Context, r model.Reader) error {
			streams, err := r.SelectStreams(ctx, []*model.SelectRequest{req}, model.StreamOptions{})
			model.CloseStreams(streams)
			return err
		},
		"Scan": func(ctx context.Context, r model.Reader) error {
			return r.Scan(ctx, req, func(model.Series) error { return nil })
		},
		"LabelNames": func(ctx context.Context, r model.Reader) error {
			_, err := r.LabelNames(ctx, req)
			return err
		},
		"LabelValues": func(ctx context.Context, r model.Reader) error {
			_, err := r.LabelValues(ctx, "team", req)
			return err
		},
		"Exemplars": func(ctx context.Context, r model.Reader) error {
			_, err := r.Exemplars(ctx, req)
			return err
		},
		"Metadata": func(ctx context.Context, r model.Reader) error {
			_, err := r.Metadata(ctx, "")
			return err
		},
	}
	for kind, r := range map[string]model.Reader{
		"plain":   query.Scoped(store),
		"pairs":   query.Scoped(query.NewPairReader(store, "replica")),
		"metered": query.Metered(query.Scoped(store)),
	} {
		for method, read := range reads {
			require.ErrorIs(t, read(t.Context(), r), scope.ErrMissing, "%s %s", kind, method)
			require.NoError(t, read(scope.Unrestricted(t.Context()), r), "%s %s", kind, method)
		}
	}
}

func TestRequireScope(t *testing.T) {
	at := time.Unix(1, 0)
	store := storeOfTwoTeams(t, at)
	m := labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")
	querier := func(e *query.Engine) storage.Querier {
		q, err := e.Queryable().Querier(0, 2000)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, q.Close()) })
		return q
	}

	// Each function returns the number of teams that it finds.
	reads := map[string]func(context.Context, *query.Engine) (int, error){
		"Instant": func(ctx context.Context, e *query.Engine) (int, error) {
			result, err := e.Instant(ctx, "m", at, query.QueryOptions{})
			if err != nil {
				return 0, err
			}
			defer result.Close()
			v, err := result.Vector()
			return len(v), err
		},
		"Range": func(ctx context.Context, e *query.Engine) (int, error) {
			result, err := e.Range(ctx, "m", at, at.Add(time.Minute), time.Second, query.QueryOptions{})
			if err != nil {
				return 0, err
			}
			defer result.Close()
			matrix, err := result.Matrix()
			return len(matrix), err
		},
		"Upstream": func(ctx context.Context, e *query.Engine) (int, error) {
			q, err := e.Upstream().NewInstantQuery(ctx, e.Queryable(), nil, "m", at)
			require.NoError(t, err)
			defer q.Close()
			v, err := q.Exec(ctx).Vector()
			return len(v), err
		},
		"Each": func(ctx context.Context, e *query.Engine) (n int, err error) {
			err = e.Queryable().Each(ctx, 0, 2000, []*labels.Matcher{m}, func(storage.Series) error {
				n++
				return nil
			})
			return n, err
		},
		"Select": func(ctx context.Context, e *query.Engine) (n int, _ error) {
			set := querier(e).Select(ctx, false, nil, m)
			for set.Next() {
				n++
			}
			return n, set.Err()
		},
		"LabelValues": func(ctx context.Context, e *query.Engine) (int, error) {
			values, _, err := querier(e).LabelValues(ctx, "team", nil)
			return len(values), err
		},
	}

	standalone, err := query.New(store, nil)
	require.NoError(t, err)
	server, err := query.New(store, &query.Options{RequireScope: true, CacheBytes: 1 << 20})
	require.NoError(t, err)
	teamA := scope.With(t.Context(), scope.New([]*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "team", "a")}))

	for name, read := range reads {
		requireTeams := func(ctx context.Context, e *query.Engine, want int) {
			t.Helper()
			got, err := read(ctx, e)
			require.NoError(t, err, name)
			require.Equal(t, want, got, name)
		}
		requireTeams(t.Context(), standalone, 2)
		requireTeams(t.Context(), server.Unrestricted(), 2)
		requireTeams(scope.Unrestricted(t.Context()), server, 2)
		requireTeams(teamA, server, 1)
		requireTeams(teamA, server.Unrestricted(), 1)

		// This is last, so that the cache could provide the unrestricted result.
		_, err := read(t.Context(), server)
		require.ErrorIs(t, err, scope.ErrMissing, name)
		require.Equal(t, query.Internal, query.KindOf(err), name)
	}
	require.EqualValues(t, 2, server.Unrestricted().Failures(query.Internal), "both engines have the same statistics")
}
