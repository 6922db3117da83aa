package limiter

import (
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func podKeys(metric string, from, to int) (keys [][]byte) {
	for i := from; i < to; i++ {
		keys = append(keys, model.AppendKey(nil, labels.FromStrings("__name__", metric, "pod", strconv.Itoa(i))))
	}
	return keys
}

//tier:long
func TestLargeLimitsApplyToHistory(t *testing.T) {
	const limit = spareAllowanceSeries + 10
	l, now := newLimiter(t), time.Unix(0, 0)
	l.Set(SeriesLimits{PerMetric: limit})
	rejections := func(keys [][]byte) int {
		rejected, err := l.AdmitHistory(keys, now, time.Hour)
		require.NoError(t, err)
		return len(rejected)
	}
	require.Zero(t, rejections(podKeys("a", 0, spareAllowanceSeries)), "rejected series below the limit")
	require.Equal(t, 5, rejections(podKeys("a", spareAllowanceSeries, limit+5)), "rejected series above the limit")

	_, err := l.AdmitHistory(podKeys("b", 0, limit), now, time.Hour)
	require.ErrorIs(t, err, model.ErrHistoryFull, "more series than can be counted")
	require.Equal(t, 5, rejections(podKeys("a", limit-5, limit+5)), "rejected series while no more can be counted")
	now = now.Add(time.Hour)
	require.Zero(t, rejections(podKeys("b", limit-5, limit)), "rejected series in the next period")
}
