package slo

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/coverage"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// measure reports the data that the selectors of an SLO have in its window.
func (a *API) measure(ctx context.Context, o *Objective, now time.Time, options query.QueryOptions) (coverage.Report, error) {
	ratio, err := o.rawRatio(a.q.Parser(), o.Window)
	if err != nil {
		return coverage.Report{}, err
	}
	expr, err := a.q.Parser().ParseExpr(ratio)
	if err != nil {
		return coverage.Report{}, err
	}
	return coverage.Measure(ctx, a.q, expr, now, o.Window, options)
}

// historyOf returns the seconds for which an SLO has events. That is the longest history of its selectors, because
// a counter of errors often exists only after the first error.
func historyOf(report coverage.Report) int64 {
	seconds := report.HistorySeconds
	for _, s := range report.Selectors {
		seconds = max(seconds, s.HistorySeconds)
	}
	return seconds
}

const pendingHistoryWarning = "still measuring how much of the window has data; the numbers may be based on only a part of it"

// setHistories sets HistorySeconds in the statuses that have a ratio. It waits at most historyWait in total.
func (a *API) setHistories(ctx context.Context, list []Status, entries []entry, now time.Time) {
	measurements := make([]*measurement, len(list))
	for i, e := range entries {
		if list[i].Ratio != nil && list[i].Error == "" {
			measurements[i] = a.startMeasurement(a.contextOf(ctx, e), e.Objective, now)
		}
	}
	for i, m := range measurements {
		if m != nil {
			list[i].setHistory(a.histories.await(ctx, m), entries[i].restricted)
		}
	}
}

// startMeasurement returns the current measurement of an SLO's history in the scope of ctx.
func (a *API) startMeasurement(ctx context.Context, o *Objective, now time.Time) *measurement {
	within, options := scope.Of(ctx), queryOptions(ctx)
	key := fmt.Sprintf("%q %s %q %q %q", within.String(), o.Window, o.Good, o.Total, o.ErrorRatio)
	return a.histories.start(key, func(ctx context.Context) (int64, error) {
		report, err := a.measure(scope.With(ctx, within), o, now, options)
		return historyOf(report), err
	})
}

// setHistory sets HistorySeconds or adds a warning. result is nil during the first measurement.
func (s *Status) setHistory(result *historyResult, restricted bool) {
	switch {
	case result == nil:
		s.Warnings = append(s.Warnings, pendingHistoryWarning)
	case result.err != nil:
		s.warnUnknownHistory(result.err)
		if restricted {
			s.hideDetails(false)
		}
	default:
		s.HistorySeconds = new(result.seconds)
	}
}

// setCoverage sets the Coverage and the HistorySeconds of a preview.
func (a *API) setCoverage(ctx context.Context, s *Status, o *Objective, now time.Time) {
	if s.Error != "" {
		return
	}
	report, err := a.measure(ctx, o, now, queryOptions(ctx))
	if err != nil {
		s.warnUnknownHistory(err)
		return
	}
	s.Coverage = &report
	s.HistorySeconds = new(historyOf(report))
}

func (s *Status) warnUnknownHistory(err error) {
	s.Warnings = append(s.Warnings, "cannot determine how much of the window has data: "+err.Error())
}
