package rules

import (
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/wal/clock"
)

// minRenewInterval limits the work of renew if the resend delay is very short.
const minRenewInterval = 500 * time.Millisecond

// renew resends firing alerts that evaluations should have resent, until the Manager is closed. It does not use
// the storage, and does not wait for evaluations. It leaves Alert.LastSentAt unchanged, so the outage tolerance
// counts from the last evaluation that sent an alert, even if the group moves.
func (m *Manager) renew() {
	for clock.Sleep(m.ctx, m.o.Clock, max(min(m.o.ResendDelay/2, minClusterValidity/validPeriods), minRenewInterval)) {
		leads := m.o.leads()
		for _, g := range m.list() {
			if g.grant != 0 && (leads || g.spec.local) {
				g.resend(g.overdue, g.source(), false)
			}
		}
		if !leads {
			continue
		}
		if !m.o.Leased() {
			m.renewUnassigned()
		}
		m.renewOrphaned()
	}
}

// renewUnassigned renews the alerts of all groups, which possibly no node evaluates. The replicated records have the
// alerts of other nodes. The state of the groups that this node has evaluated is more complete than their records.
func (m *Manager) renewUnassigned() {
	leased := withdrawnFunc(m.o.Leased)
	for _, g := range m.list() {
		if g.grant == 0 {
			g = m.recalled(g.spec)
			g.resend(g.overdue, leased, true)
		}
	}
	m.mu.Lock()
	released := slices.Collect(maps.Values(m.mu.released))
	m.mu.Unlock()
	for _, g := range released {
		g.resend(g.overdue, leased, true)
	}
}

// recalled returns a group that does not run, and has the alerts of its checkpoint.
func (m *Manager) recalled(s *GroupSpec) *group {
	g := newGroup(s, m.o, m.metrics)
	g.limitState(m.pool)
	if !s.local && m.o.problem(s) == nil {
		g.restore(g.loadCheckpoint())
	}
	return g
}

// overdue reports whether an alert is firing, and an evaluation should have resent it by now.
func (g *group) overdue(a *Alert, now time.Time) bool {
	age := now.Sub(a.LastSentAt)
	return a.State == Firing && (age < 0 || age > g.o.ResendDelay+g.spec.Interval)
}

// announce resends the firing and resolved alerts after a takeover, because the previous owner may have been
// unable to deliver them, and has withdrawn them from its queue.
func (g *group) announce() {
	g.resend(func(a *Alert, _ time.Time) bool { return a.State != Pending }, g.source(), false)
}

// resend sends the selected alerts again with a new end time. unassigned means that this node does not own the group.
func (g *group) resend(selected func(*Alert, time.Time) bool, source alertmanager.Source, unassigned bool) {
	g.sending.Lock()
	defer g.sending.Unlock()
	now := g.o.Clock.Now()
	for _, r := range g.rules {
		// A rule without selectors is typically a watchdog, which must expire if no node evaluates rules.
		if r.alerts == nil || r.outcome().invalid || unassigned && r.spec.constant {
			continue
		}
		var certain, uncertain []Alert
		for _, e := range r.alerts.entries() {
			isOutdated := e.LastSentAt.IsZero() || now.Sub(e.LastSentAt) > g.o.OutageTolerance
			mayHaveFiredAgain := e.Unconfirmed && e.State != Firing
			if isOutdated || mayHaveFiredAgain || !selected(&e.Alert, now) {
				continue
			}

			renewal := unassigned || e.MayHaveExpired(now)
			e.Rewind(now, r.spec.timing())
			a := e.Alert
			a.ValidUntil = now.Add(g.validity())
			if !unassigned {
				a.LastSentAt = time.Time{} // see alertmanager.Alert.LastSent
			}

			if renewal {
				uncertain = append(uncertain, a)
			} else {
				certain = append(certain, a)
			}
		}
		g.send(r, certain, source, false)
		g.send(r, uncertain, source, true)
	}
}
