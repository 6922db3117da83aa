package compat_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

// TestMiddlewareChangesSamples doubles the values that a query engine reads.
func TestMiddlewareChangesSamples(t *testing.T) {
	t.Parallel()
	double := func(list []model.Series) (changed []model.Series, _ error) {
		for _, s := range list {
			changed = append(changed, model.NewSeries(s.Labels(), func(dst *model.Columns) error {
				first := len(dst.V)
				err := s.Read(dst)
				for i := first; i < len(dst.V); i++ {
					dst.V[i] *= 2
				}
				return err
			}))
		}
		return changed, nil
	}
	middleware := func(ctx context.Context, requests []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
		streams, err := next(ctx, requests)
		for _, s := range streams {
			s.Map(double)
		}
		return streams, err
	}

	q, err := query.New(model.Wrap(openRooms(t).Reader(), model.Middleware{Select: middleware}), nil)
	require.NoError(t, err)
	require.Equal(t, map[string]float64{"{}": 33.5}, evaluate(t, q, "avg(temperature)", time.Unix(measuredAt+60, 0)))
}
