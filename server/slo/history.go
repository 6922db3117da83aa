package slo

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/coverage"
	"github.com/strandline-db/strandline/server/internal/exhaustion"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// windowHistory describes the data that an SLO has in its window.
type windowHistory struct {
	coverage coverage.Report
	seconds  int64               // see historyOf
	events   *exhaustion.History // nil if its queries failed
}

// historyQuery measures a windowHistory.
type historyQuery func(context.Context) (*windowHistory, error)

// historyQueryOf returns the measurement of an SLO with the access of a context, and a key that identifies its result.
func (a *API) historyQueryOf(owner context.Context, o *Objective, now time.Time) (_ historyQuery, key string) {
	within, options := scope.Of(owner), queryOptions(owner)
	queries, queriesErr := a.eventQueriesOf(owner, o)
	key = fmt.Sprintf("%q %s %q %q", within.String(), o.Window, queries.errorRatio, queries.eventRate)

	return func(ctx context.Context) (*windowHistory, error) {
		if queriesErr != nil {
			return nil, queriesErr
		}
		ctx = scope.Inherit(ctx, owner)
		report, err := a.measureCoverage(ctx, o, now, options)
		if err != nil {
			return nil, err
		}

		h := &windowHistory{coverage: report, seconds: historyOf(report)}
		if events, err := a.measureEvents(ctx, queries, now, options); err == nil {
			h.events = &events
		}
		return h, nil
	}, key
}

// measureCoverage reports the data that the selectors of an SLO have in its window.
func (a *API) measureCoverage(ctx context.Context, o *Objective, now time.Time, options query.QueryOptions) (coverage.Report, error) {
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

// setHistories sets HistorySeconds in the statuses that have a ratio, and Exhaustion in all. It waits at most historyWait in total.
func (a *API) setHistories(ctx context.Context, list []Status, entries []entry, now time.Time) {
	measurements := make([]*measurement, len(list))
	for i, e := range entries {
		if list[i].Ratio != nil && list[i].Error == "" {
			measure, key := a.historyQueryOf(a.contextOf(ctx, e), e.Objective, now)
			measurements[i] = a.histories.start(key, measure)
		}
	}

	for i, m := range measurements {
		var history *windowHistory
		if m != nil {
			history = list[i].setHistory(a.histories.await(ctx, m), entries[i].restricted)
		}
		list[i].Exhaustion = list[i].estimateExhaustion(entries[i].Objective, history, now)
	}
}

// setHistory sets HistorySeconds, or adds a warning and returns nil. result is nil during the first measurement.
func (s *Status) setHistory(result *historyResult, restricted bool) *windowHistory {
	switch {
	case result == nil:
		s.Warnings = append(s.Warnings, pendingHistoryWarning)
		return nil
	case result.err != nil:
		s.Warnings = append(s.Warnings, "cannot determine how much of the window has data: "+result.err.Error())
		if restricted {
			s.hideDetails(false)
		}
		return nil
	default:
		s.HistorySeconds = new(result.history.seconds)
		return result.history
	}
}

// setPreviewHistory sets the Coverage, the HistorySeconds and the Exhaustion of a preview.
func (a *API) setPreviewHistory(ctx context.Context, s *Status, o *Objective, now time.Time) {
	var history *windowHistory
	if s.Error == "" {
		measure, _ := a.historyQueryOf(ctx, o, now)
		measured, err := measure(ctx)
		history = s.setHistory(&historyResult{history: measured, err: err}, false)
	}

	if history != nil {
		s.Coverage = &history.coverage
	}
	s.Exhaustion = s.estimateExhaustion(o, history, now)
}
