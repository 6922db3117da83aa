package slo

import (
	"context"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/exhaustion"
)

// maxPeriods limits the resolution with which old events leave the window. A period is a whole number of hours, so
// that rollups can be used.
const maxPeriods = 720

// eventQueries are the expressions that measure an exhaustion.History.
type eventQueries struct {
	window, period time.Duration
	errorRatio     string // per period
	// The rate of events per period, and over exhaustion.RateWindow. Both are 1 if the SLO does not reveal it.
	eventRate, currentRate string
}

// eventQueriesOf returns the queries for a valid SLO, as its rules would evaluate them with the access of ctx.
func (a *API) eventQueriesOf(ctx context.Context, o *Objective) (eventQueries, error) {
	hours := (o.Window/time.Hour + maxPeriods - 1) / maxPeriods
	q := eventQueries{window: o.Window, period: hours * time.Hour}
	ratio, err := o.rawRatio(a.q.Parser(), q.period)
	if err != nil {
		return q, err
	}

	events := "vector(1)"
	if rate := o.eventsQuery(a.q.Parser()); rate != "" {
		events = "sum(" + rate + ")"
	}

	q.errorRatio = a.ruleExpression(ctx, ratio)
	q.eventRate = a.ruleExpression(ctx, strings.ReplaceAll(events, placeholder, windowName(q.period)))
	q.currentRate = a.ruleExpression(ctx, strings.ReplaceAll(events, placeholder, windowName(exhaustion.RateWindow)))
	return q, nil
}

// measureEvents returns the events and errors in each period of the window.
func (a *API) measureEvents(ctx context.Context, q eventQueries, now time.Time, options query.QueryOptions) (h exhaustion.History, _ error) {
	// points returns the values of an expression by Unix millisecond.
	points := func(expr string, first, last time.Time) (map[int64]float64, error) {
		res, err := a.q.Range(ctx, expr, first, last, q.period, options)
		if err != nil {
			return nil, err
		}
		defer res.Close()

		values := map[int64]float64{}
		matrix, _ := res.Value.(promql.Matrix) // A range query has no other type of result.
		for _, series := range matrix {
			for _, p := range series.Floats {
				values[p.T] = p.F
			}
		}
		return values, nil
	}

	first := now.Add(-q.window).Truncate(q.period).Add(q.period)
	last := now.Add(-time.Millisecond).Truncate(q.period).Add(q.period)
	ratios, err := points(q.errorRatio, first, last)
	if err != nil {
		return h, err
	}
	rates, err := points(q.eventRate, first, last)
	if err != nil {
		return h, err
	}
	current, err := points(q.currentRate, now, now)
	if err != nil {
		return h, err
	}

	h.EventRate = current[now.UnixMilli()]
	for end := first; !end.After(last); end = end.Add(q.period) {
		ratio, hasRatio := ratios[end.UnixMilli()]
		if rate := rates[end.UnixMilli()]; hasRatio && rate > 0 {
			h.Periods = append(h.Periods, exhaustion.Period{Start: end.Add(-q.period), End: end, Events: rate * q.period.Seconds(), ErrorRatio: ratio})
		}
	}
	return h, nil
}

// estimateExhaustion returns when the budget of a status runs out. past is nil if the window has not been measured.
func (s *Status) estimateExhaustion(o *Objective, past *windowHistory, now time.Time) exhaustion.Estimate {
	left, burnRate := s.ErrorBudget.Left, s.BurnRates[windowName(exhaustion.RateWindow)]
	switch {
	case s.Error != "":
		return exhaustion.Unknown("the SLO cannot be evaluated")
	case left == nil:
		return exhaustion.Unknown("there are no events in the window")
	case *left <= 0:
		return exhaustion.Estimate{State: exhaustion.Exhausted}
	case burnRate == nil:
		return exhaustion.Unknown("there were no events in the last hour")
	case past == nil:
		return exhaustion.Unknown("the history of the window has not been measured yet")
	case past.seconds < int64(exhaustion.RateWindow/time.Second):
		return exhaustion.Unknown("there is less than an hour of history")
	case past.events == nil:
		return exhaustion.Unknown("the query for the events in the window failed")
	}

	budget := exhaustion.Budget{Window: o.Window, Total: o.budget(), Left: *left, BurnRate: *burnRate}
	return exhaustion.Of(budget, *past.events, now)
}
