package quota

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestImportedHistoryUsesTheSeriesQuota(t *testing.T) {
	q, clk := newQuotas(t)
	b := &model.Batch{}
	for _, name := range []string{"a", "b", "c"} {
		b.Add(labels.FromStrings("__name__", name), clk.Now().Add(-2*time.Hour), 1)
	}
	res, err := Append(model.WithHistory(Context(t.Context(), requestOf(q, Limits{Series: 1}))), strict{}, b)
	require.NoError(t, err)
	require.Equal(t, 1, res.Samples, "stored samples")
	require.ErrorIs(t, res.Err(), model.ErrSeriesLimit)
}
