package rules

import (
	"context"
	"slices"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// This file handles the time after a restart in which service discovery has not found the targets yet.

// discoveryCheckInterval is the precision of the recorded wait for discovery.
const discoveryCheckInterval = time.Second

// awaitsDiscovery reports whether the group has alerts to restore, which an evaluation would end or restart because
// their targets are not scraped yet. Manager.renew keeps the firing ones from expiring.
func (g *group) awaitsDiscovery(ctx context.Context) bool {
	if !g.o.Starting() {
		return false
	}
	now := g.o.Clock.Now()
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

// watchDiscovery records the wait for discovery if any target is skipped during it. The wait itself skips none if it is
// brief, or if other nodes scrape them. The node records it, because a group can be replaced or move after the wait.
func (m *Manager) watchDiscovery() {
	start := m.o.Clock.Now()
	for m.o.Starting() {
		if len(m.o.SkippedTargets()) > 0 {
			m.o.Outages.recordDiscovery(period{start: start, end: m.o.Clock.Now()})
		}
		if !clock.Sleep(m.ctx, m.o.Clock, discoveryCheckInterval) {
			return
		}
	}
}

// recordDiscovery records the wait for discovery so far. It does nothing if o is nil.
func (o *Outages) recordDiscovery(wait period) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.discovery = wait
}

// undiscovered returns the time from an evaluation before the restart to the end of the wait for discovery, or to the
// next evaluation if that is earlier. It returns 0 unless the recorded wait has begun between the two evaluations.
func (o *Outages) undiscovered(previous, next time.Time) time.Duration {
	if o == nil {
		return 0
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	wait := o.mu.discovery
	if !previous.Before(wait.start) || !next.After(wait.start) {
		return 0
	}
	return max(0, earliest(wait.end, next).Sub(previous))
}
