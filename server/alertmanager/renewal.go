package alertmanager

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// activeAlertsAge is how long a list of active alerts is reused, so that one round of renewals requests it once.
const activeAlertsAge = time.Second

// endedAlertsAge is how long an ended alert is remembered after its last renewal was skipped.
const endedAlertsAge = time.Hour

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
	now := t.s.o.Clock.Now()
	if time.Since(t.active.fetched) > activeAlertsAge {
		t.active.ends = t.fetchEnds(ctx)
		t.active.started = t.fetchStart(ctx)
		t.active.fetched = time.Now()
		maps.DeleteFunc(t.ended, func(_ uint64, checked time.Time) bool { return now.Sub(checked) > endedAlertsAge })
	}
	if t.active.ends == nil {
		return batch
	}
	return slices.DeleteFunc(batch, func(a Alert) bool {
		if !a.Renewal {
			return false
		}
		hash := a.Labels.Hash()
		if end, active := t.active.ends[hash]; active {
			delete(t.ended, hash)
			return end.Sub(now)-t.lead() > a.EndsAt.Sub(now)/2
		}
		return t.hasEnded(hash, a.LastSent, now)
	})
}

// hasEnded reports whether an alert that the Alertmanager does not list has ended, instead of being lost in a
// restart. It remembers an ended alert, so that a later restart does not make it fire again.
func (t *target) hasEnded(hash uint64, lastSent, now time.Time) bool {
	if lastSent.IsZero() || t.active.started.IsZero() {
		return true
	}
	if t.active.started.After(lastSent) && !t.ended[hash].After(lastSent) {
		return false
	}
	if t.ended == nil {
		t.ended = map[uint64]time.Time{}
	}
	t.ended[hash] = now
	return true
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
