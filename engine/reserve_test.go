package engine

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// wideSeriesPerOwner is the number of wideSeries that fit in half of the minimum reserve.
const wideSeriesPerOwner = (2 << 20) / 10_300

// wideSeries returns series that each count as a little less than 10,300 bytes against a reserve.
func wideSeries(metric string, from, to int, at time.Time) *model.Batch {
	b := &model.Batch{}
	for i := from; i < to; i++ {
		b.Add(labels.FromStrings("__name__", metric, "id", fmt.Sprintf("%s%010000d", metric, i)), at, 1)
	}
	return b
}

func (f *fixture) appendInReserve(r model.Reserve, b *model.Batch) model.AppendResult {
	f.t.Helper()
	res, err := f.Append(model.WithReserve(f.t.Context(), r), b)
	require.NoError(f.t, err)
	return res
}

func TestReserveAtEveryLimit(t *testing.T) {
	api := SelectorLimit{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "job", "api")}, Series: 30}
	for name, o := range map[string]Options{
		"max-series": {MaxSeries: 30},
		"memory":     {SeriesBytes: 20_000},
		"per metric": {SeriesLimits: SeriesLimits{PerMetric: 30}},
		"selector":   {SeriesLimits: SeriesLimits{Selectors: []SelectorLimit{api}}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, o)
			active := f.append(pods("ALERTS", 0, 1000, start)).Samples
			require.Less(t, active, 1000)
			for i := 1000; f.append(pods("ALERTS", i, i+1, start)).Samples > 0; i++ { // smaller ones may still fit
				active++
			}
			f.stores(pods("ALERTS", 2000, 2100, start), 0, "") // the name gives no access

			b := pods("ALERTS", 2000, 2100, start)
			b.Add(labels.FromStrings("__name__", "ALERTS", "job", "api"), time.UnixMilli(maxTime+1), 1)
			res := f.appendInReserve(model.Reserve{Use: model.ReserveAlerts}, b)
			require.Equal(t, 100, res.Samples)
			require.Len(t, res.Rejected, 1)
			require.Equal(t, 100, res.Rejected[0].Series)
			require.ErrorIs(t, res.Err(), model.ErrTooNew)
			f.stores(pods("ALERTS", 3000, 3100, start), 0, "")

			f.close()
			f.open()
			require.Len(t, f.read(labels.MustNewMatcher(labels.MatchEqual, "job", "api")), active+100, "after the WAL was replayed")
		})
	}
}

//tier:long
func TestReserveIsBoundedAndSeparate(t *testing.T) {
	f := newFixture(t, Options{MaxSeries: 3})
	f.append(pods("flood", 0, 100, start))
	team := func(name string) model.Reserve {
		return model.Reserve{Use: model.ReserveRecordings, Untrusted: true, Owner: name}
	}
	res := f.appendInReserve(team("a"), wideSeries("a", 0, 500, start))
	require.Equal(t, wideSeriesPerOwner, res.Samples)
	require.Len(t, res.Rejected, 500-wideSeriesPerOwner)
	require.ErrorIs(t, res.Err(), model.ErrSeriesLimit)
	require.ErrorContains(t, res.Err(), "the series reserve is exhausted too")
	require.InDelta(t, wideSeriesPerOwner/2, f.appendInReserve(team("b"), wideSeries("b", 0, 500, start)).Samples, 1)

	for i, r := range []model.Reserve{
		{Use: model.ReserveAlerts, Untrusted: true, Owner: "a"},
		{Use: model.ReserveRecordings},
		{Use: model.ReserveAlerts},
		{Use: model.ReserveSelfMetrics},
	} {
		require.Equal(t, wideSeriesPerOwner, f.appendInReserve(r, wideSeries(fmt.Sprint(i), 0, 250, start)).Samples, "%+v", r)
	}

	for range 4 { // active series keep their part of the reserve
		f.clock.Advance(f.DB.opts.IdleAfter / 2)
		require.Equal(t, wideSeriesPerOwner, f.appendInReserve(team("a"), wideSeries("a", 0, 250, f.clock.Now())).Samples)
	}
}

func TestInactiveSeriesLeaveTheReserve(t *testing.T) {
	f := newFixture(t, Options{SeriesLimits: SeriesLimits{PerMetric: 1}})
	f.append(wideSeries("a", 0, 1, start))
	reserve := model.Reserve{Use: model.ReserveAlerts}
	require.Equal(t, wideSeriesPerOwner, f.appendInReserve(reserve, wideSeries("a", 1000, 1250, start)).Samples)
	require.Zero(t, f.appendInReserve(reserve, wideSeries("a", 2000, 2250, start)).Samples)
	f.clock.Advance(2 * f.DB.opts.IdleAfter)
	require.Equal(t, wideSeriesPerOwner, f.appendInReserve(reserve, wideSeries("a", 2000, 2250, start)).Samples)
}

// A new process has an empty reserve, so only the ceiling on memory stops a rule that keeps growing.
//
//tier:long
func TestReserveIsBoundedAcrossRestarts(t *testing.T) {
	f := newFixture(t, Options{SeriesBytes: 20_000})
	stored := 0
	for i := range 7 {
		stored = f.appendInReserve(model.Reserve{Use: model.ReserveAlerts, Untrusted: true}, wideSeries("a", 250*i, 250*(i+1), start)).Samples
		f.close()
		f.open()
	}
	require.Zero(t, stored)
	require.Less(t, f.limiter.Usage().Bytes, int64(11<<20))
	require.Equal(t, 10, f.appendInReserve(model.Reserve{Use: model.ReserveAlerts}, pods("ALERTS", 0, 10, start)).Samples)
}
