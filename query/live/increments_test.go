package live_test

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/shard/model"
)

// TestLiveExactIncrease has one sample per window, so each step depends on the sample before its window.
func TestLiveExactIncrease(t *testing.T) {
	r := newRig(t, live.Options{Delay: -1})
	key := model.AppendKey(nil, labels.FromStrings("__name__", "orders_total"))
	write := func(t int64, v float64) {
		r.append(&model.Batch{Series: []model.BatchSeries{{Key: key, To: 1}}, T: []int64{t}, V: []float64{v}})
	}
	now := start.UnixMilli()
	write(now-time.Hour.Milliseconds(), 100)

	c := r.subscribe(live.Request{Query: "sum(exact_increase(orders_total[1s]))"})
	for i := range 5 {
		now += 1000
		write(now, float64(103+3*i))
		r.clock.Advance(time.Second)
		c.until(now)

		values := c.steps[now].Values
		require.Len(t, values, 1)
		require.Equal(t, 3.0, values[0].V)
	}
}
