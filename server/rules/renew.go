package rules

import (
	"maps"
	"slices"

	"github.com/strandline-db/strandline/server/rules/internal/notification"
	"github.com/strandline-db/strandline/wal/clock"
)

// renew resends the firing alerts that evaluations should have resent, until the Manager is closed.
func (m *Manager) renew() {
	for clock.Sleep(m.ctx, m.o.Clock, notification.RenewInterval(m.o.ResendDelay)) {
		leads := m.o.Node.Active()
		for _, g := range m.list() {
			if g.grant != 0 && (leads || g.spec.local) {
				g.announce()
				g.renew(g.source(), g.isExclusive())
			}
		}
		if !leads {
			continue
		}
		if !m.o.hasLease() {
			m.renewUnassigned()
		}
		m.renewOrphaned()
	}
}

// isExclusive reports whether no other node can have taken over a running group, and resolved its alerts.
func (g *group) isExclusive() bool {
	if g.spec.local {
		return true
	}

	_, exclusive := g.o.lease().Fence(g.spec.unit())
	return exclusive
}

// extendAlerts lets the alerts of a standalone server that stops outlast its restart. In a cluster, another node continues them.
func (m *Manager) extendAlerts() {
	if m.o.isDistributed() || !m.o.Node.Active() {
		return
	}
	for _, g := range m.list() {
		g.extend()
	}
}

// renewUnassigned renews the alerts of all groups, which possibly no node evaluates. The replicated records have the
// alerts of other nodes. The state of the groups that this node has evaluated is more complete than their records.
func (m *Manager) renewUnassigned() {
	leased := notification.Withdrawn(m.o.hasLease)
	for _, g := range m.list() {
		if g.grant == 0 {
			m.recalled(g.spec).renew(leased, false)
		}
	}
	m.mu.Lock()
	released := slices.Collect(maps.Values(m.mu.released))
	m.mu.Unlock()
	for _, g := range released {
		g.renew(leased, false)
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
