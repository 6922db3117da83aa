package rules

import (
	"errors"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/notification"
)

// A reload cannot drop a team that has rules, but a restart can. That is probably a mistake, so the firing alerts of its
// rules are renewed as during an outage, and do not look resolved.

// isOrphaned reports whether an error of Options.AccessOf means that a team is missing without a confirmation.
func isOrphaned(err error) bool { return errors.Is(err, auth.ErrTeamMissing) }

// renewOrphaned renews the alerts of the orphaned groups of a cluster, which no node is granted if all lack the team.
// The renewals are conditional, so they have no effect while another node evaluates a group.
func (m *Manager) renewOrphaned() {
	if !m.o.isDistributed() {
		return
	}
	for _, listed := range m.list() {
		spec := listed.spec
		if listed.grant != 0 || !isOrphaned(m.o.problem(spec)) {
			continue
		}
		g := newGroup(spec, m.o, m.metrics)
		g.limitState(m.pool)
		g.restore(g.loadCheckpoint())
		g.renew(notification.Withdrawn(func() bool { return !isOrphaned(m.o.problem(spec)) }), false)
	}
}
