package slo_test

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/server/slo"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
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
	require.True(t, routingtest.Serve(&rc, f.api))
	var res struct{ Data slo.Status }
	require.NoError(t, json.Unmarshal(rc.Response.Body(), &res))
	require.NotNil(t, res.Data.Coverage, "%s", rc.Response.Body())
	require.InDelta(t, 3600, *res.Data.HistorySeconds, 120, "the history in the preview")
	require.Equal(t, []string{"typo_total"}, res.Data.Coverage.Unmatched())
}

// slowHistory blocks the first query of each measurement, which is the only one that ends after noon.
type slowHistory struct {
	model.Reader
	started chan struct{}
	outcome chan error
}

func (r slowHistory) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	req := reqs[0]
	if req.MaxT > noon.Add(time.Hour).UnixMilli() && req.MinT < noon.Add(-24*time.Hour).UnixMilli() {
		r.started <- struct{}{}
		select {
		case err := <-r.outcome:
			if err != nil {
				return nil, err
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return r.Reader.SelectStreams(ctx, reqs, opts)
}

// skippingClock can end every wait of up to five seconds immediately.
type skippingClock struct {
	*clock.Manual
	skip atomic.Bool
}

func (c *skippingClock) After(d time.Duration) (<-chan time.Time, func()) {
	if c.skip.Load() && d <= 5*time.Second {
		return clock.Real{}.After(0)
	}
	return c.Manual.After(d)
}

func TestListDoesNotWaitForSlowHistory(t *testing.T) {
	f := newFixture(t)
	f.traffic(t, time.Hour, func(time.Duration) float64 { return 0 })
	reader := slowHistory{Reader: f.store, started: make(chan struct{}, 100), outcome: make(chan error)}
	q, err := query.New(reader, nil)
	require.NoError(t, err)
	clk := &skippingClock{Manual: f.clk}
	clk.skip.Store(true)
	require.NoError(t, f.api.Close())
	f.api, err = slo.NewAPI(q, &slo.Options{Clock: clk})
	require.NoError(t, err)
	first := slo.Objective{Name: "first", Target: 99, Good: "requests_total", Total: "requests_total"}
	second := first
	second.Name = "second"
	f.api.Set(valid(t, first, second)) // They share one measurement.
	poll := func(after time.Duration) []slo.Status {
		f.clk.Advance(after)
		return f.status(t)
	}

	for range 2 {
		for _, s := range poll(time.Second) {
			require.Equal(t, "ok", s.State, "the state of %s during the measurement", s.Name)
			require.Nil(t, s.HistorySeconds, "the history during the first measurement")
			require.Len(t, s.Warnings, 1)
			require.Contains(t, s.Warnings[0], "still measuring")
		}
	}
	// finish ends the running measurement, and returns a status with its result.
	finish := func(outcome error) slo.Status {
		<-reader.started
		reader.outcome <- outcome
		clk.skip.Store(false)
		defer clk.skip.Store(true)
		return poll(time.Second)[0]
	}
	const failure = "cannot determine how much of the window has data"
	require.Contains(t, finish(context.DeadlineExceeded).Warnings[0], failure)
	require.Contains(t, poll(5 * time.Second)[0].Warnings[0], failure, "the warning at the next poll")
	require.Empty(t, reader.started, "measurements that were restarted by a poll")

	poll(time.Minute) // starts the retry
	s := finish(nil)
	require.Empty(t, s.Warnings, "the warnings after the retry")
	require.InDelta(t, 3600, *s.HistorySeconds, 120, "the history after the retry")

	require.Equal(t, s.HistorySeconds, poll(6 * time.Minute)[0].HistorySeconds, "the history during a refresh")
	<-reader.started // Close must cancel this measurement.
}
