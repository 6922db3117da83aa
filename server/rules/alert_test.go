package rules

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/server/rules/internal/evidence"
)

// Evaluate evaluates the rule without a group, assuming that no samples are missing.
func (r *Alerts) Evaluate(ctx context.Context, ts time.Time, offset time.Duration, limit int) (promql.Vector, error) {
	check := &evidence.Check{Evaluation: evidence.Evaluation{At: ts, Offset: offset, For: r.spec.For, Next: ts}}
	if err := r.evaluate(ctx, check, limit); err != nil {
		return nil, err
	}
	return r.samples(ts.Add(-offset).UnixMilli()), nil
}

// All returns the alerts, including the resolved ones, sorted by labels.
func (r *Alerts) All() []Alert {
	return alertsOf(r.sortedEntries(func(e *alertstate.Entry) bool { return e.State != Unknown }))
}

// Active returns the pending and firing alerts, sorted by labels.
func (r *Alerts) Active() []Alert { return alertsOf(r.sortedEntries((*alertstate.Entry).IsActive)) }

func alertsOf(entries []alertstate.Entry) []Alert {
	list := make([]Alert, len(entries))
	for i := range entries {
		list[i] = entries[i].Alert
	}
	return list
}
