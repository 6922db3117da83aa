package quota

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestImportedHistoryHasItsOwnSeriesQuota(t *testing.T) {
	q, clk := newQuotas(t)
	batch := func(age time.Duration, names ...string) *model.Batch {
		b := &model.Batch{}
		for _, name := range names {
			b.Add(labels.FromStrings("__name__", name), clk.Now().Add(-age), 1)
		}
		return b
	}
	ctx := Context(t.Context(), requestOf(q, Limits{Series: 1}))
	res, err := Append(model.WithHistory(ctx), strict{}, batch(2*time.Hour, "a", "b", "c"))
	require.NoError(t, err)
	require.Equal(t, 1, res.Samples, "stored samples of the import")
	require.ErrorContains(t, res.Err(), "allows importing 1 old series")

	res, err = Append(ctx, strict{}, batch(0, "live"))
	require.NoError(t, err)
	require.NoError(t, res.Err(), "a live series after the import")

	res, err = Append(model.WithHistory(ctx), strict{}, batch(0, "current"))
	require.NoError(t, err)
	require.ErrorContains(t, res.Err(), "has reached its quota", "a current series in an import")
}
