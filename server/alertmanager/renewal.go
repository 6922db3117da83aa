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

// sightingAge is how long the state of an alert in the Alertmanager is remembered after its last renewal.
const sightingAge = time.Hour

// sighting is the last known state of an alert in an Alertmanager.
type sighting struct {
	at      time.Time
	ended   bool
	started time.Time // of the Alertmanager, unless the alert has ended
}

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
		maps.DeleteFunc(t.sightings, func(_ uint64, s sighting) bool { return now.Sub(s.at) > sightingAge })
	}
	if t.active.ends == nil {
		return batch
	}

	if t.sightings == nil {
		t.sightings = map[uint64]sighting{}
	}
	return slices.DeleteFunc(batch, func(a Alert) bool {
		if !a.Renewal {
			return false
		}
		hash := a.Labels.Hash()
		if end, active := t.active.ends[hash]; active {
			t.sightings[hash] = sighting{at: now, started: t.active.started}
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

	isLost := t.active.started.After(lastSent)
	if last := t.sightings[hash]; last.at.After(lastSent) {
		isLost = !last.ended && !last.started.Equal(t.active.started)
	}
	if isLost {
		return false
	}

	t.sightings[hash] = sighting{at: now, ended: true}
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
