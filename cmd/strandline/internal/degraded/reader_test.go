package degraded

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
)

func TestReaderOmitsIncompleteSeries(t *testing.T) {
	store, b := querytest.New(), &model.Batch{}
	for name, seconds := range map[string][]int64{
		"current": {575, 590}, "irregular": {500, 501, 605}, "slow": {100, 400}, "new": {595, 610},
		"lost": {585, 600}, "stalled": {570, 585}, "stalled_after_gap": {400, 415, 570}, "single": {590},
	} {
		for _, second := range seconds {
			b.Add(labels.FromStrings("__name__", name), time.Unix(second, 0), 1)
		}
	}
	_, err := store.Append(t.Context(), b)
	require.NoError(t, err)
	selection, err := model.Select(t.Context(), NewReader(store, lostByName), &model.SelectRequest{MinT: 300_000, MaxT: 600_000})
	require.NoError(t, err)
	defer selection.Close()
	var names []string
	for _, s := range selection.Series {
		names = append(names, s.Labels().Get("__name__"))
	}
	require.Equal(t, []string{"current", "irregular", "new", "slow"}, names)
}

// countAlerts evaluates an expression as a partial evaluation at the second now does. The store has a counter that
// increases by 1 per second, with a sample every interval seconds up to the second delivered.
func countAlerts(t *testing.T, expr string, interval, delivered, now int64) int {
	store, b := querytest.New(), &model.Batch{}
	for second := int64(0); second <= delivered; second += interval {
		b.Add(labels.FromStrings("__name__", "x"), time.Unix(second, 0), float64(1000+second))
	}
	_, err := store.Append(t.Context(), b)
	require.NoError(t, err)
	engine, err := query.New(NewReader(store, lostByName), nil)
	require.NoError(t, err)
	result, err := engine.Instant(t.Context(), expr, time.Unix(now, 0).Add(-Delay), query.QueryOptions{})
	require.NoError(t, err)
	defer result.Close()
	return len(result.Value.(promql.Vector))
}

// None of the conditions holds for the samples that the sender has scraped, but each does for those that it has delivered.
//
//tier:long
func TestStalledSenderCausesNoAlerts(t *testing.T) {
	const stalled = 1200
	for _, interval := range []int64{5, 15, 60} {
		for _, expr := range []string{
			`rate(x[5m]) < 0.99`,
			fmt.Sprintf(`count_over_time(x[5m]) < %d`, 300/interval),
			fmt.Sprintf(`changes(x[%ds]) == 0`, 2*interval),
			fmt.Sprintf(`time() - timestamp(x) > %d`, interval),
		} {
			t.Run(fmt.Sprint(interval, " ", expr), func(t *testing.T) {
				for now := int64(stalled); now < stalled+330; now += 3 {
					require.Zero(t, countAlerts(t, expr, interval, stalled, now), "%d seconds after the last sample", now-stalled)
				}
			})
		}
	}
}

// A series that is still written must be in every evaluation, because a pending alert would otherwise start again.
func TestDelayedSamplesCauseAlerts(t *testing.T) {
	const latency = 9
	for _, interval := range []int64{5, 15, 60, 240} {
		for now := int64(1200); now < 1200+interval; now++ {
			require.Equal(t, 1, countAlerts(t, `x > 0`, interval, now-latency, now), "interval %d at %d", interval, now)
		}
	}
}
