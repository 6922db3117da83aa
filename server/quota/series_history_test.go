package quota

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestImportedHistoryUsesNoSeriesQuota(t *testing.T) {
	q, clk := newQuotas(t)
	b := &model.Batch{}
	for _, name := range []string{"a", "b", "c"} {
		b.Add(labels.FromStrings("__name__", name), clk.Now().Add(-2*time.Hour), 1)
	}
	for _, name := range []string{"d", "e"} {
		b.Add(labels.FromStrings("__name__", name), clk.Now(), 1)
	}
	res, err := Append(model.WithHistory(Context(t.Context(), requestOf(q, Limits{Series: 1}))), strict{}, b)
	require.NoError(t, err)
	require.Equal(t, 4, res.Samples, "three old series and one current series are stored")
	require.Len(t, res.Rejected, 1)
	require.Equal(t, 4, res.Rejected[0].Series, "position of the rejected series")
}
