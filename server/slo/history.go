package slo

import (
	"context"
	"fmt"
	"strconv"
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

// setHistory sets HistorySeconds if the status has a ratio. Measuring reads the whole window, so the result is cached.
func (a *API) setHistory(ctx context.Context, s *Status, e entry, now time.Time) {
	if s.Ratio == nil || s.Error != "" {
		return
	}
	o := e.Objective
	ctx = a.contextOf(ctx, e)
	within, options := scope.Of(ctx), queryOptions(ctx)
	key := fmt.Appendf(nil, "history %q %s %q %q %q", within.String(), o.Window, o.Good, o.Total, o.ErrorRatio)
	text, err := a.notes.Get(ctx, key, func(ctx context.Context) ([]byte, error) {
		report, err := a.measure(scope.With(ctx, within), o, now, options)
		return strconv.AppendInt(nil, historyOf(report), 10), err
	})
	var seconds int64
	if err == nil {
		seconds, err = strconv.ParseInt(string(text), 10, 64)
	}
	if err != nil {
		s.warnUnknownHistory(err)
		if e.restricted {
			s.hideDetails(false)
		}
		return
	}
	s.HistorySeconds = &seconds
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
