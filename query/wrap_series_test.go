package query_test

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

// maskedSeries hides a label and the values. It does not override the other methods of a Series.
type maskedSeries struct{ model.Series }

func (s maskedSeries) Labels() labels.Labels {
	return labels.NewBuilder(s.Series.Labels()).Set("secret", "hidden").Labels()
}

func (s maskedSeries) Read(dst *model.Columns) error {
	err := s.Series.Read(dst)
	clear(dst.V)
	return err
}

func TestQueriesDoNotBypassAnEmbeddedSeries(t *testing.T) {
	db, err := engine.Open(t.TempDir(), &engine.Options{Shards: 1, MinFreeBytes: -1})
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()

	at := time.Now().Truncate(time.Second)
	var b model.Batch
	b.Add(labels.FromStrings("__name__", "m", "secret", "s"), at, 7)
	_, err = db.Append(t.Context(), &b)
	require.NoError(t, err)

	mask := func(list []model.Series) (masked []model.Series, _ error) {
		for _, s := range list {
			masked = append(masked, maskedSeries{s})
		}
		return masked, nil
	}
	reader := model.Wrap(db.Reader(), model.Middleware{
		Select: func(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
			streams, err := next(ctx, reqs)
			for _, s := range streams {
				s.Map(mask)
			}
			return streams, err
		},
	})
	q, err := query.New(reader, nil)
	require.NoError(t, err)

	res, err := q.Instant(t.Context(), "sum by (secret) (m)", at, query.QueryOptions{})
	require.NoError(t, err)
	defer res.Close()
	require.Contains(t, res.Value.String(), `{secret="hidden"} => 0 `)
}
