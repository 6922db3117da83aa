package rules

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/wal/clock"
)

// This file protects alerts while a process that has just started waits for service discovery. The storage accepts
// remote writes during that wait, but the targets may not be scraped.

// discoveryWait records the period in which Options.Starting is true.
type discoveryWait struct {
	starting func() bool
	clock    clock.Clock
	start    time.Time
	end      atomic.Pointer[time.Time] // nil until period has noticed the end
}

// period returns the wait. Outages.Watch calls it often enough to notice the end in time.
func (w *discoveryWait) period() period {
	if w.end.Load() == nil {
		if w.starting() {
			return period{start: w.start}
		}
		w.end.CompareAndSwap(nil, new(w.clock.Now().Round(0)))
	}
	return period{start: w.start, end: *w.end.Load()}
}

// watchDiscovery begins the wait for discovery, if there is one. Managers that do not wait can share o.
func (o *Outages) watchDiscovery(c clock.Clock, starting func() bool) {
	if o != nil && starting() {
		o.discovery.Store(&discoveryWait{starting: starting, clock: c, start: c.Now().Round(0)})
	}
}

// discoveryPeriod returns the wait for discovery, or false if there was none.
func (o *Outages) discoveryPeriod() (_ period, ok bool) {
	if o == nil || o.discovery.Load() == nil {
		return period{}, false
	}
	return o.discovery.Load().period(), true
}

// withoutScrapes extends those of the periods that overlap with the wait for discovery to its end, and merges them. The wait
// alone is not an outage, because other nodes have continued to scrape. The periods are sorted newest first. The wait ends
// at resumedAt if that is earlier.
func (o *Outages) withoutScrapes(periods []period, resumedAt time.Time) (list []period) {
	wait, ok := o.discoveryPeriod()
	if !ok {
		return periods
	}
	if resumedAt.Before(notResumed()) && (wait.ongoing() || resumedAt.Before(wait.end)) {
		wait.end = resumedAt
	}
	merging := false
	for _, p := range periods {
		switch {
		case !p.overlaps(wait):
			list = append(list, p)
		case merging:
			list[len(list)-1].start = p.start
		default:
			if !p.ongoing() && (wait.ongoing() || wait.end.After(p.end)) {
				p.end = wait.end
			}
			list = append(list, p)
			merging = true
		}
	}
	return list
}

// resumeTimes has the time of each target's first sample after the recovery of the storage. Its keys are those of a
// targetSet. It shows which alerts do not depend on discovery, for example because their samples are pushed.
type resumeTimes map[targetID]time.Time

// notResumed returns the resume time of a series without a new sample. It is later than all others.
func notResumed() time.Time { return time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC) }

// resumeTime returns the time of the first sample of a series since the recovery of the storage.
func (o outage) resumeTime(it chunkenc.Iterator) time.Time {
	if it.Seek(o.recovered.UnixMilli()) == chunkenc.ValNone {
		return notResumed()
	}
	return time.UnixMilli(it.AtT())
}

func (r resumeTimes) add(id targetID, t time.Time) {
	for _, key := range id.keys() {
		if first, ok := r[key]; !ok || t.Before(first) {
			r[key] = t
		}
	}
}

// earliest returns the first resume time of the targets on which an alert can depend, or the zero time if there are none.
func (r resumeTimes) earliest(alert labels.Labels) (first time.Time) {
	for _, key := range keysOfAlert(alert) {
		if t, ok := r[key]; ok && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

// awaitsDiscovery reports whether the group has alerts to restore, which an evaluation would end or restart because
// their targets are not scraped yet. Manager.renew keeps the firing ones from expiring.
//
// This applies only if the downtime is unknown, for example without Options.Outages. Otherwise, the gaps in the input hold
// the alerts, and the group must observe the series that have resumed.
func (g *group) awaitsDiscovery(ctx context.Context) bool {
	if !g.o.Starting() {
		return false
	}
	now := g.o.Clock.Now()
	if _, recent := g.o.Outages.recentAt(now); recent {
		return false
	}
	return slices.ContainsFunc(g.rules, func(r *rule) bool {
		if r.restoreStep != 1 {
			return false
		}
		if r.alerts.recallsFiring() {
			return true
		}
		active, err := g.storedState(ctx, r, now.Add(-g.o.OutageTolerance), now)
		return err != nil || len(active) > 0
	})
}
