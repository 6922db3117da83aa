package slo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	prommodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/coverage"
	"github.com/strandline-db/strandline/server/internal/exhaustion"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Status is the current state of an SLO. A number is nil if there are no events or no data.
type Status struct {
	Name        string              `json:"name"`
	Target      float64             `json:"target"` // percent
	Window      string              `json:"window"`
	Labels      map[string]string   `json:"labels"`
	State       string              `json:"state"` // ok, exhausted, ticket, page, no_data or error
	Error       string              `json:"error,omitempty"`
	Ratio       *float64            `json:"ratio"`       // of good events over the window, 0 to 1
	ErrorRatio  *float64            `json:"error_ratio"` // of bad ones
	ErrorBudget Budget              `json:"error_budget"`
	Exhaustion  exhaustion.Estimate `json:"exhaustion_estimate"` // of the budget, at the rate of the last hour
	BurnRates   map[string]*float64 `json:"burn_rates"`          // by window
	Alerts      []AlertStatus       `json:"alerts"`
	Warnings    []string            `json:"warnings,omitempty"` // about downsampled data or deltas in the window, implausible events, or a low target
	Infos       []string            `json:"infos,omitempty"`
	// Unmatched lists the selectors that have matched no series for three days.
	Unmatched []string `json:"unmatched_selectors,omitempty"`
	// Missing lists the selectors whose series have ended, so that the SLO cannot detect errors.
	Missing []string `json:"missing_selectors,omitempty"`
	// HistorySeconds is the part of the window that has events, and that the numbers are based on. It is nil if that is unknown.
	HistorySeconds *int64 `json:"history_seconds,omitempty"`
	// EventsQuery returns the rate of all events over $window. It is empty if that is unknown, or outside the viewer's scope.
	EventsQuery string `json:"events_query,omitempty"`
	// Coverage has the history of each selector. Only a preview has it.
	Coverage *coverage.Report `json:"coverage,omitempty"`
	// Stored is nil for an SLO from the configuration file.
	Stored *rules.Origin `json:"stored,omitempty"`
}

// Budget is the fraction of events that may be bad, and the fraction of that which remains. Left is 1 if
// none is spent, and negative if the SLO is violated.
type Budget struct {
	Total float64  `json:"total"`
	Left  *float64 `json:"left"`
}

// AlertStatus is one of the two alerts.
type AlertStatus struct {
	Severity   string            `json:"severity"`
	State      string            `json:"state"` // firing or inactive
	Conditions []ConditionStatus `json:"conditions"`
}

// ConditionStatus is a pair of windows; it holds when both burn faster than the factor.
type ConditionStatus struct {
	Long   string  `json:"long_window"`
	Short  string  `json:"short_window"`
	Factor float64 `json:"factor"`
	Holds  bool    `json:"holds"`
}

// ratios are the error ratios that were recorded, by the labels of the series, as text,
// and the window.
type ratios map[string]map[string][]float64

// of returns those of an objective, by window. Series from before its labels were changed
// are not among them.
func (r ratios) of(o *Objective) map[string][]float64 {
	return r[labels.FromMap(o.allLabels()).String()]
}

// recordedRatios reads what the rules have recorded.
func recordedRatios(ctx context.Context, q *query.Engine, now time.Time) (ratios, error) {
	res, err := q.Instant(ctx, `{__name__=~"`+recordErrors+`.+",`+labelName+`!=""}`, now, queryOptions(ctx))
	if err != nil {
		return nil, err
	}
	defer res.Close()
	v, err := res.Vector()
	if err != nil {
		return nil, err
	}
	out := ratios{}
	for i := range v {
		window := v[i].Metric.Get(prommodel.MetricNameLabel)[len(recordErrors):]
		ls := v[i].Metric.MatchLabels(false, prommodel.MetricNameLabel).String()
		if out[ls] == nil {
			out[ls] = map[string][]float64{}
		}
		out[ls][window] = append(out[ls][window], v[i].F)
	}
	return out, nil
}

// statusOf returns the status of a configured or stored SLO.
func (a *API) statusOf(ctx context.Context, e entry, recorded ratios, now time.Time) (s Status) {
	// After a change, the recorded ratios are those of the previous definition until both groups have run.
	if e.document != nil && now.Sub(time.Unix(e.document.Saved, 0)) < longInterval+shortInterval {
		recorded = nil
	}
	if e.err == nil {
		s = a.status(a.contextOf(ctx, e), e.Objective, recorded.of(e.Objective), now)
	} else {
		s = newStatus(e.Objective)
		s.State = "error"
		s.Error = e.err.Error()
		s.deriveAlerts(e.Objective)
	}
	if e.err == nil && !e.restricted {
		s.EventsQuery = e.eventsQuery(a.q.Parser())
	}
	if e.document != nil {
		s.Stored = e.document.Listed()
	}
	if e.restricted {
		s.hideDetails(errors.Is(e.err, errSuspended) || errors.Is(e.err, auth.ErrSuspended))
	}
	if e.err == nil {
		s.Warnings = append(s.Warnings, e.Warnings()...)
	}
	return s
}

// contextOf returns a context with the scope and the limits of an SLO's queries.
func (a *API) contextOf(ctx context.Context, e entry) context.Context {
	if a.o.Catalog == nil {
		return scope.Unrestricted(ctx) // Without a catalog, all SLOs belong to the operator.
	}
	return a.o.Catalog.Context(ctx, e.access.For(e.expressions()))
}

// hideDetails replaces the texts that can name series outside the viewer's scope.
func (s *Status) hideDetails(suspended bool) {
	if s.Error != "" && !suspended {
		s.Error = "the SLO failed; users without a scope can see the error"
	}
	for i, text := range s.Warnings {
		if text != excessWarning {
			s.Warnings[i] = "the numbers may be estimates; users without a scope can see the reason"
		}
	}
	s.Warnings = slices.Compact(s.Warnings)
}

// newStatus returns a status whose numbers are unknown.
func newStatus(o *Objective) Status {
	s := Status{Name: o.Name, Target: o.Target, Window: windowName(o.Window), Labels: o.Labels, ErrorBudget: Budget{Total: o.budget()}, BurnRates: map[string]*float64{}}
	if s.Labels == nil {
		s.Labels = map[string]string{}
	}
	for _, w := range o.windows() {
		s.BurnRates[windowName(w)] = nil
	}
	return s
}

// status returns the status of an SLO. It computes the error ratios that are not in recorded.
func (a *API) status(ctx context.Context, o *Objective, recorded map[string][]float64, now time.Time) Status {
	s := newStatus(o)
	for _, w := range o.windows() {
		list, ok := recorded[windowName(w)]
		if !ok {
			var err error
			if list, err = a.compute(ctx, o, w, now); err != nil {
				s.State, s.Error = "error", err.Error()
			}
		}
		s.setRatio(o, w, list)
	}
	if s.Error == "" {
		if err := a.annotate(ctx, &s, o, now); err != nil {
			s.Warnings = []string{"cannot determine whether the numbers are estimates: " + err.Error()}
		}
		if err := a.checkInputs(ctx, &s, o, now); err != nil {
			s.State, s.Error = "error", err.Error()
		}
	}
	s.deriveAlerts(o)
	return s
}

// checkInputs reports the selectors that match nothing or have ended, and implausible events.
func (a *API) checkInputs(ctx context.Context, s *Status, o *Objective, now time.Time) (err error) {
	if s.Unmatched, err = a.unmatched(ctx, o, now); err != nil {
		return err
	}
	if s.Missing, err = a.missingSelectors(ctx, o, now); err != nil {
		return err
	}
	return a.checkGoodEvents(ctx, s, o, now)
}

const excessWarning = "there were more good events than total events in the last hour, which hides errors; check that good is a subset of total"

// checkGoodEvents warns if the error ratio is 0 only because it is clamped, as when good and total are swapped.
func (a *API) checkGoodEvents(ctx context.Context, s *Status, o *Objective, now time.Time) error {
	if burn := s.BurnRates[windowName(time.Hour)]; o.ErrorRatio != "" || burn == nil || *burn > 0 {
		return nil
	}
	good, err1 := expand(a.q.Parser(), o.Good, time.Hour, true)
	total, err2 := expand(a.q.Parser(), o.Total, time.Hour, true)
	// An excess as large as the budget can hide all of it.
	excess, err := a.values(ctx, "("+good+") / ("+total+") > "+number(1+o.budget()), now)
	if len(excess) > 0 {
		s.Warnings = append(s.Warnings, excessWarning)
	}
	return errors.Join(err1, err2, err)
}

// annotate sets the annotations of a status. Recorded ratios have none, and another node may have
// recorded them, so it evaluates the windows again.
func (a *API) annotate(ctx context.Context, s *Status, o *Objective, now time.Time) error {
	expr, err := o.rawRatio(a.q.Parser(), o.Window)
	if err != nil {
		return err
	}
	parsed, err := a.q.Parser().ParseExpr(expr)
	if err != nil {
		return err
	}
	var windows []time.Duration
	switch {
	case a.q.MayReadDeltas(parsed): // The temporality can be uncertain in any one window.
		windows = o.windows()
	case a.o.Storage != nil && a.o.Storage.DownsampledBefore() != math.MinInt64:
		windows = []time.Duration{o.Window}
	default:
		return nil
	}
	within, options := scope.Of(ctx), queryOptions(ctx)
	notes, err := a.notes.Get(ctx, fmt.Appendf(nil, "%q %s", within.String(), expr), func(shared context.Context) ([]byte, error) {
		return a.notesOf(scope.Inherit(shared, ctx), o, windows, now, options)
	})
	if err != nil {
		return err
	}
	return json.Unmarshal(notes, s)
}

// notesOf returns the warnings of all windows and the infos of the last one, as the JSON of a Status.
func (a *API) notesOf(ctx context.Context, o *Objective, windows []time.Duration, now time.Time, options query.QueryOptions) ([]byte, error) {
	var all, warnings, infos []string
	for _, w := range windows {
		expr, err := o.rawRatio(a.q.Parser(), w)
		if err != nil {
			return nil, err
		}
		res, err := a.q.Instant(ctx, expr, now, options)
		if err != nil {
			return nil, err
		}
		warnings, infos = res.EstimateNotes()
		res.Close()
		all = append(all, warnings...)
	}
	slices.Sort(all)
	return json.Marshal(map[string][]string{"warnings": slices.Compact(all), "infos": infos})
}

// compute evaluates the rule of one window.
func (a *API) compute(ctx context.Context, o *Objective, w time.Duration, now time.Time) ([]float64, error) {
	expr, guard, err := o.errorRatio(a.q.Parser(), w)
	if err != nil {
		return nil, err
	}
	return a.values(ctx, guarded(expr, guard), now)
}

// ruleExpression returns what a rule with the access of ctx evaluates for an expression.
func (a *API) ruleExpression(ctx context.Context, expr string) string {
	if a.o.Catalog == nil {
		return expr
	}
	return a.o.Catalog.Expression(ctx, expr)
}

func (a *API) values(ctx context.Context, expr string, now time.Time) ([]float64, error) {
	res, err := a.q.Instant(ctx, a.ruleExpression(ctx, expr), now, queryOptions(ctx))
	if err != nil {
		return nil, err
	}
	defer res.Close()
	v, ok := res.Value.(promql.Vector)
	if !ok {
		return nil, errType
	}
	var out []float64
	for i := range v {
		out = append(out, v[i].F)
	}
	return out, nil
}

// setRatio sets the error ratio of one window, if there is exactly one.
func (s *Status) setRatio(o *Objective, w time.Duration, list []float64) {
	name := windowName(w)
	if len(list) > 1 {
		s.State, s.Error = "error", fmt.Sprintf("the SLO's expressions return %d series over %s, expected one: aggregate with sum", len(list), name)
	}
	if len(list) != 1 {
		return
	}
	burn := list[0] / o.budget()
	s.BurnRates[name] = &burn
	if w == o.Window {
		bad, good, left := list[0], 1-list[0], 1-burn
		s.Ratio, s.ErrorRatio, s.ErrorBudget.Left = &good, &bad, &left
	}
}

// deriveAlerts sets the alerts and the state from the burn rates and the budget. A firing alert takes precedence.
func (s *Status) deriveAlerts(o *Objective) {
	state := "ok"
	if s.Ratio == nil || len(s.Missing) > 0 || len(s.Unmatched) > 0 && s.BurnRates[windowName(matchWindow)] == nil {
		state = "no_data"
	} else if *s.ErrorBudget.Left < 0 {
		state = "exhausted"
	}
	for _, severity := range []string{Ticket, Page} {
		a := AlertStatus{Severity: severity, State: "inactive"}
		for _, c := range conditions() {
			if c.severity != severity {
				continue
			}
			f := c.factor(o.Window)
			long, short := s.BurnRates[windowName(c.long)], s.BurnRates[windowName(c.short)]
			holds := long != nil && short != nil && *long > f && *short > f
			if holds {
				a.State, state = "firing", severity
			}
			a.Conditions = append(a.Conditions, ConditionStatus{windowName(c.long), windowName(c.short), f, holds})
		}
		s.Alerts = append(s.Alerts, a)
	}
	if s.State == "" {
		s.State = state
	}
}
