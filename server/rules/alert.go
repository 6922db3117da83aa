package rules

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/server/rules/internal/evidence"
	"github.com/strandline-db/strandline/server/rules/internal/notification"
	"github.com/strandline-db/strandline/server/rules/internal/statepool"
)

// State is the stage of an alert.
type State = alertstate.State

// The states, in ascending order of urgency.
const (
	Unknown  = alertstate.Unevaluated // not evaluated yet
	Inactive = alertstate.Inactive    // resolved
	Pending  = alertstate.Pending     // true for less than the rule's "for"
	Firing   = alertstate.Firing
)

// Alert is one instance of an alerting rule: a label set that its expression has returned.
type Alert = alertstate.Alert

const (
	// manyAlerts is the size of a result above which the limit is checked before any alert is created. Below
	// it, duplicate alerts are reported first, as in Prometheus.
	manyAlerts = 10_000
	// noDataAnnotation keeps an alert pending while its value is "true". A rule that continues its alerts during a gap in their
	// source sets it, because an expression alone cannot keep a timer running without also letting the alert fire.
	noDataAnnotation = "strandline_no_data"
)

// Alerts holds the instances of one alerting rule from one evaluation to the next.
type Alerts struct {
	spec *Spec
	env  *Environment

	// charge limits the alerts, unless there are at most exempt of them.
	charge *statepool.Charge
	exempt int
	// linkBytes is the length of their generator URL, or 0 until chargeLinks succeeds.
	linkBytes int

	// These describe the last successful evaluation.
	omitted int  // the number of alerts that it could not add or update
	waits   bool // it has held or postponed an alert

	mu struct {
		sync.Mutex
		entries map[string]*alertstate.Entry // by labelKey; includes resolved alerts
	}
}

// NewAlerts returns the instances of an alerting rule, of which there are none yet.
func NewAlerts(s *Spec, env *Environment) *Alerts {
	a := &Alerts{spec: s, env: env}
	a.mu.entries = map[string]*alertstate.Entry{}
	return a
}

func labelKey(ls labels.Labels) string { return string(ls.Bytes(nil)) }

// evaluate queries the expression, and moves each alert to its next state. More than limit alerts are an error that
// discards all of them; 0 means no limit.
func (r *Alerts) evaluate(ctx context.Context, check *evidence.Check, limit int) error {
	returned, err := r.queryAfterInspection(ctx, check, limit)
	if err != nil {
		return err
	}

	subjects := r.subjects(returned)
	observations := check.Observe(ctx, subjects)
	if ctx.Err() != nil { // The observations may lack evidence.
		return context.Cause(ctx)
	}

	active := r.advance(subjects, observations)
	if limit > 0 && active > limit {
		r.Replace(nil)
		return fmt.Errorf("%w of %d with %d alerts", ErrLimit, limit, active)
	}
	return nil
}

// queryAfterInspection is query, but follows evidence.Check.InspectEarly if the result changes any alert. That is expensive,
// and most rules have no alerts or only firing ones.
func (r *Alerts) queryAfterInspection(ctx context.Context, check *evidence.Check, limit int) (map[string]*Alert, error) {
	if !check.FollowsOutage() {
		return r.query(ctx, check, limit)
	}

	isChanging := func(e alertstate.Entry) bool { return e.HasTimer() || e.HeldBy != "" }
	if !slices.ContainsFunc(r.entries(), isChanging) {
		returned, err := r.query(ctx, check, limit)
		if err != nil || r.areFiring(returned) {
			return returned, err
		}
	}

	check.InspectEarly(ctx)
	return r.query(ctx, check, limit)
}

// query returns the alerts that the expression returns, by labelKey.
func (r *Alerts) query(ctx context.Context, check *evidence.Check, limit int) (map[string]*Alert, error) {
	ctx = context.WithValue(ctx, nameKey{}, r.spec.Name)
	env := *r.env
	if check.Partial {
		env.Query = env.partialQuery
	}

	res, err := env.Query(ctx, r.spec.expression(ctx), check.At.Add(-check.Offset))
	if err != nil {
		return nil, err
	}
	if limit > 0 && len(res) > max(limit, manyAlerts) {
		r.Replace(nil)
		return nil, fmt.Errorf("%w of %d with %d alerts", ErrLimit, limit, len(res))
	}

	returned, err := r.instances(ctx, &env, res, check.At)
	if check.Partial {
		for _, a := range returned {
			a.Annotations = labels.NewBuilder(a.Annotations).Set(partialAnnotation, partialNote).Labels()
		}
	}
	return returned, err
}

// areFiring reports whether the returned alerts are exactly the firing ones.
func (r *Alerts) areFiring(returned map[string]*Alert) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	firing := 0
	for key, e := range r.mu.entries {
		if e.State != Firing {
			continue
		}
		if returned[key] == nil {
			return false
		}
		firing++
	}
	return firing == len(returned)
}

// subjects returns the known alerts and the returned ones, with the current values and annotations. At the memory limit,
// it omits new alerts and keeps the previous annotations. The other alerts continue, and those that end make space.
func (r *Alerts) subjects(returned map[string]*Alert) []evidence.Subject {
	r.mu.Lock()
	defer r.mu.Unlock()

	list := make([]evidence.Subject, 0, max(len(r.mu.entries), len(returned)))
	for key, e := range r.mu.entries {
		if returned[key] == nil {
			list = append(list, evidence.Subject{Entry: *e})
		}
	}

	r.omitted = 0
	for _, key := range slices.Sorted(maps.Keys(returned)) { // so that the same alerts fit after a restart
		a := returned[key]
		s := evidence.Subject{Returned: true}
		growth := r.bytes(a)
		known := r.mu.entries[key]
		if known != nil {
			s.Entry = *known
			growth -= r.bytes(&known.Alert)
		}
		s.Labels = a.Labels
		s.Value = a.Value

		if len(returned) <= r.exempt || r.charge.Grow(growth) {
			s.Annotations = a.Annotations
			list = append(list, s)
			continue
		}
		r.omitted++
		if known != nil {
			list = append(list, s)
		}
	}
	return list
}

// advance replaces the alerts with the next states of the subjects. It returns the number of active alerts that are not held.
func (r *Alerts) advance(subjects []evidence.Subject, observations []alertstate.Observation) (active int) {
	entries := make(map[string]*alertstate.Entry, len(subjects))
	r.waits = false
	for i, s := range subjects {
		o := observations[i]
		isDelayed := o.Postponed || o.Result == alertstate.Unknown && s.Returned
		o.Postponed = o.Postponed || s.Annotations.Get(noDataAnnotation) == "true"

		next, exists := alertstate.Next(s.Entry, o, r.spec.timing())
		r.waits = r.waits || isDelayed || next.IsActive() && next.HeldBy != ""
		if !exists {
			continue
		}
		entries[labelKey(next.Labels)] = &next
		if next.IsActive() && next.HeldBy == "" {
			active++
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.entries = entries
	return active
}

// Due returns the alerts to send at ts, and marks them as sent. A receiver may resolve one that it does not receive again
// for four times the longer of resend and interval.
func (r *Alerts) Due(ts time.Time, resend, interval time.Duration) []Alert {
	r.mu.Lock()
	defer r.mu.Unlock()

	var due []Alert
	for _, e := range r.sortedLocked(func(e *alertstate.Entry) bool { return e.IsDue(ts, resend) }) {
		e.LastSentAt = ts
		e.ValidUntil = ts.Add(notification.ValidPeriods * max(interval, resend))
		due = append(due, e.Alert)
	}
	return due
}

// entries returns the complete state of all alerts, in no particular order.
func (r *Alerts) entries() []alertstate.Entry {
	r.mu.Lock()
	defer r.mu.Unlock()

	list := make([]alertstate.Entry, 0, len(r.mu.entries))
	for _, e := range r.mu.entries {
		list = append(list, *e)
	}
	return list
}

// sortedEntries returns copies of the entries for which keep returns true, sorted by labels.
func (r *Alerts) sortedEntries(keep func(*alertstate.Entry) bool) []alertstate.Entry {
	r.mu.Lock()
	defer r.mu.Unlock()

	sorted := r.sortedLocked(keep)
	list := make([]alertstate.Entry, len(sorted))
	for i, e := range sorted {
		list[i] = *e
	}
	return list
}

// sortedLocked is like sortedEntries, but does not copy them.
func (r *Alerts) sortedLocked(keep func(*alertstate.Entry) bool) (list []*alertstate.Entry) {
	for _, e := range r.mu.entries {
		if keep(e) {
			list = append(list, e)
		}
	}
	slices.SortFunc(list, func(a, b *alertstate.Entry) int { return labels.Compare(a.Labels, b.Labels) })
	return list
}

func (r *Alerts) put(list ...alertstate.Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range list {
		r.mu.entries[labelKey(e.Labels)] = &e
	}
}

// Replace makes the instances those of the list.
func (r *Alerts) Replace(list []Alert) {
	r.mu.Lock()
	r.mu.entries = make(map[string]*alertstate.Entry, len(list))
	r.mu.Unlock()

	for _, a := range list {
		r.put(alertstate.Entry{Alert: a})
	}
}

// state returns the most urgent state of the instances.
func (r *Alerts) state() State {
	r.mu.Lock()
	defer r.mu.Unlock()

	s := Inactive
	for _, e := range r.mu.entries {
		s = max(s, e.State)
	}
	return s
}
