package demo

import (
	"io"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

// TestIncidents replays the first five incidents, so that one batch job has its second turn.
//
//tier:long
func TestIncidents(t *testing.T) {
	const incidents, before = 5, 7 * time.Hour
	ctx := t.Context()

	// The start is the same time of the week in every run, so the samples and the evaluation times are the same too.
	start := time.Now().UTC().Add(-2 * time.Hour).Truncate(week)
	end := start.Add(incidents * incidentPeriod)

	s, err := startServer(ctx, &Options{Listen: "127.0.0.1:0", Out: io.Discard, Log: t.Output()}, nil)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.close()) })

	f := newFeed(s.api, newShop(start, before))
	require.NoError(t, f.sendMetadata(ctx))
	require.NoError(t, f.sendUntil(ctx, end))
	require.NoError(t, s.installSLO(ctx))
	require.NoError(t, s.backfill(ctx, start.Add(-before), end))

	periods := alertPeriods(t, s.api, start.Add(-time.Hour), end)
	require.Empty(t, periods["NoOrders"])
	require.Empty(t, periods["DiskAlmostFull"])

	for _, alert := range []string{"HighErrorRate", "HighLatency"} {
		require.Len(t, periods[alert], incidents, alert)
		for i, p := range periods[alert] {
			began := start.Add(firstIncident + time.Duration(i)*incidentPeriod)
			require.Equal(t, "checkout", p.service)
			require.WithinRange(t, p.from, began, began.Add(30*time.Second))
			require.WithinRange(t, p.to, began.Add(incidentLength), began.Add(incidentLength+30*time.Second))

			// The page of an alert searches from five minutes before its start until now, or five minutes after it.
			for _, delay := range []time.Duration{5 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute, 5 * time.Minute} {
				changes := changedSeries(t, s.api, p.from.Add(-5*time.Minute), p.from.Add(delay))
				require.NotEmpty(t, changes)
				job := batchJobs()[i%len(batchJobs())]
				require.Equal(t, job, changes[0].Metric["locked_by"], "incident %d, %s after %s began: %v", i, delay, alert, changes)
			}
		}
	}
}

// period is a time range in which the expression of an alert is true for a service.
type period struct {
	service  string
	from, to time.Time
}

// alertPeriods evaluates the expressions of the shop's alerts, and returns their periods by the name of the alert.
func alertPeriods(t *testing.T, api *client.Client, start, end time.Time) map[string][]period {
	var listed struct {
		Groups []struct {
			Rules []struct{ Name, Query string }
		}
	}
	require.NoError(t, api.Get(t.Context(), "/api/v1/rules", url.Values{"rule_group[]": {"shop-alerts"}}, &listed))
	require.Len(t, listed.Groups, 1)

	periods := map[string][]period{}
	for _, rule := range listed.Groups[0].Rules {
		form := url.Values{"query": {rule.Query}, "start": {client.FormatTime(start)}, "end": {client.FormatTime(end)}, "step": {interval.String()}}
		response, err := api.Query(t.Context(), "/api/v1/query_range", form)
		require.NoError(t, err)
		result, err := response.Series()
		require.NoError(t, err)

		for _, series := range result {
			periods[rule.Name] = append(periods[rule.Name], periodsOf(t, &series)...)
		}
	}
	return periods
}

func periodsOf(t *testing.T, series *client.Series) (list []period) {
	for _, sample := range series.Samples() {
		at, err := client.ParseTime(sample.Time)
		require.NoError(t, err)

		if len(list) == 0 || at.Sub(list[len(list)-1].to) > interval {
			list = append(list, period{service: series.Metric["service"], from: at})
		}
		list[len(list)-1].to = at
	}
	return list
}

type change struct {
	Metric   map[string]string
	Strength float64
}

func changedSeries(t *testing.T, api *client.Client, start, end time.Time) []change {
	var result struct{ Changes []change }
	form := url.Values{"start": {client.FormatTime(start)}, "end": {client.FormatTime(end)}}
	require.NoError(t, api.Get(t.Context(), "/api/v1/changes", form, &result))
	return result.Changes
}
