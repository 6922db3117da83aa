package alertmanager

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// activeAlertsAge is how long a list of active alerts is reused, so that one round of renewals requests it once.
const activeAlertsAge = time.Second

// activeAlerts are the alerts that fire in an Alertmanager.
type activeAlerts struct {
	ends    map[uint64]time.Time // by the hash of the labels; nil if the request failed
	started time.Time            // of the Alertmanager; zero if unknown
	fetched time.Time
}

// withoutNeedlessRenewals removes the renewals of alerts that have ended in the Alertmanager, or that another node
// keeps renewing. A node without a quorum cannot know whether the other nodes are down or still evaluate the rules,
// but Alertmanager can. If it does not list its alerts, all renewals are sent.
func (t *target) withoutNeedlessRenewals(ctx context.Context, batch []Alert) []Alert {
	if !slices.ContainsFunc(batch, func(a Alert) bool { return a.Renewal }) {
		t.active = activeAlerts{} // the batch makes it outdated
		return batch
	}
	if time.Since(t.active.fetched) > activeAlertsAge {
		t.active.ends = t.fetchEnds(ctx)
		t.active.started = t.fetchStart(ctx)
		t.active.fetched = time.Now()
	}
	if t.active.ends == nil {
		return batch
	}
	now := t.s.o.Clock.Now()
	return slices.DeleteFunc(batch, func(a Alert) bool {
		if !a.Renewal {
			return false
		}
		if end, active := t.active.ends[a.Labels.Hash()]; active {
			return end.Sub(now) > a.EndsAt.Sub(now)/2
		}
		forgotten := !a.LastSent.IsZero() && t.active.started.After(a.LastSent)
		return !forgotten
	})
}

func (t *target) fetchStart(ctx context.Context) time.Time {
	var status struct{ Uptime time.Time } // despite its name, this is the time of the start
	if err := t.call(ctx, http.MethodGet, "status", nil, &status); err != nil {
		t.s.o.Logger.Debug("failed to get the status of Alertmanager", "alertmanager", t.url, "err", err)
	}
	return status.Uptime
}

func (t *target) fetchEnds(ctx context.Context) map[uint64]time.Time {
	var list []struct {
		Labels labels.Labels
		EndsAt time.Time
	}
	if err := t.call(ctx, http.MethodGet, "alerts", nil, &list); err != nil {
		t.s.o.Logger.Debug("failed to list the alerts of Alertmanager", "alertmanager", t.url, "err", err)
		return nil
	}
	ends := make(map[uint64]time.Time, len(list))
	for _, a := range list {
		ends[a.Labels.Hash()] = a.EndsAt
	}
	return ends
}
