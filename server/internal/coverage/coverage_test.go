package coverage_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/internal/coverage"
	"github.com/strandline-db/strandline/shard/model"
)

func TestMeasure(t *testing.T) {
	const day, week = 24 * time.Hour, 7 * 24 * time.Hour
	now := time.Date(2026, 3, 4, 12, 30, 0, 0, time.UTC)
	store := querytest.New()
	// add stores a sample at the end of each interval between two ages.
	add := func(name string, oldest, newest, interval time.Duration) {
		key := model.AppendKey(nil, labels.FromStrings("__name__", name))
		for age := oldest - interval; age >= newest; age -= interval {
			batch := &model.Batch{Series: []model.BatchSeries{{Key: key, To: 1}}, T: []int64{now.Add(-age).UnixMilli()}, V: []float64{1}}
			_, err := store.Append(t.Context(), batch)
			require.NoError(t, err)
		}
	}
	add("young", time.Minute, 0, 15*time.Second)
	add("old", 8*day, 0, 30*time.Minute)
	add("ended", 3*time.Hour, time.Hour, time.Minute)
	add("expired", week+20*time.Minute, week+10*time.Minute, time.Minute)
	add("interrupted", day+90*time.Minute, day+30*time.Minute, time.Minute)
	add("interrupted", 30*time.Minute, 0, time.Minute)
	q, err := query.New(store, nil)
	require.NoError(t, err)
	measure := func(text string) (coverage.Report, error) {
		expr, err := q.Parser().ParseExpr(text)
		require.NoError(t, err)
		return coverage.Measure(t.Context(), q, expr, now, week, query.QueryOptions{})
	}

	yesterday := fmt.Sprintf("@ %d.000", now.Add(-day).Unix())
	for _, c := range []struct {
		expr      string
		history   time.Duration
		unmatched []string
	}{
		{"young > 1", time.Minute, nil},
		{"old", week, nil},
		{"ended", 2 * time.Hour, nil},
		{"interrupted", 90 * time.Minute, nil},
		{"rate(old[5m]) / young", time.Minute, nil},
		{"typo + typo", 0, []string{"typo"}},
		{"expired", 0, []string{"expired"}},
		{`old / old{job="a"}`, week, []string{`old{job="a"}`}},
		{"young - young offset 1d", time.Minute, []string{"young offset 1d"}},
		{"max_over_time(young[1h:] offset 1d)", 0, []string{"young offset 1d"}},
		{"young - young " + yesterday, time.Minute, []string{"young " + yesterday}},
		{"expired " + yesterday, 10 * time.Minute, nil},
		{"young " + yesterday + " offset -1d", time.Minute, nil},
		{"max_over_time(young[1h:] " + yesterday + ")", 0, []string{"young " + yesterday}},
		{"max_over_time((young " + yesterday + ")[1h:] offset -1d)", 0, []string{"young " + yesterday}},
		{"max_over_time((young @ end())[1h:] offset 1d)", time.Minute, nil},
		{"young @ 0", 0, []string{"young @ 0.000"}},
		{"vector(1)", week, nil},
	} {
		report, err := measure(c.expr)
		require.NoError(t, err, c.expr)
		require.Equal(t, c.history, time.Duration(report.HistorySeconds)*time.Second, "history of %s", c.expr)
		require.Equal(t, c.unmatched, report.Unmatched(), "unmatched selectors of %s", c.expr)
	}

	var many []string
	for i := range 51 {
		many = append(many, fmt.Sprint("metric", i))
	}
	_, err = measure(strings.Join(many, " or "))
	require.ErrorContains(t, err, "more than 50 distinct selectors")
	require.Zero(t, store.Open(), "open selections")
}
