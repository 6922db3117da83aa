package slo_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/slo"
)

func TestExhaustedBudgetIsNotOK(t *testing.T) {
	const day = 24 * time.Hour
	f := newFixture(t)
	f.traffic(t, 31*day, func(age time.Duration) float64 {
		if age > 10*day && age <= 11*day {
			return 0.0363
		}
		return 0
	})
	f.api.Set(valid(t, objective()))
	s := f.status(t)[0]
	require.InDelta(t, -0.21, *s.ErrorBudget.Left, 0.001)
	require.Equal(t, "exhausted", s.State)
	require.InDelta(t, (30 * day).Seconds(), *s.HistorySeconds, 120, "the history of a full window")
}

func TestStatusAndPreviewReportShortHistory(t *testing.T) {
	f := newFixture(t)
	f.traffic(t, time.Hour, func(time.Duration) float64 { return 0.01 })
	f.api.Set(valid(t, objective()))
	require.InDelta(t, 3600, *f.status(t)[0].HistorySeconds, 120, "the history in the list")

	var rc fasthttp.RequestCtx
	rc.Request.SetRequestURI("/api/v1/slo_preview")
	rc.QueryArgs().Set("definition", `{"target":99.9,"good":"typo_total","total":"requests_total"}`)
	require.True(t, f.api.Handle(&rc))
	var res struct{ Data slo.Status }
	require.NoError(t, json.Unmarshal(rc.Response.Body(), &res))
	require.NotNil(t, res.Data.Coverage, "%s", rc.Response.Body())
	require.InDelta(t, 3600, *res.Data.HistorySeconds, 120, "the history in the preview")
	require.Equal(t, []string{"typo_total"}, res.Data.Coverage.Unmatched())
}
