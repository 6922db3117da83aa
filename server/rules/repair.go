package rules

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/arrival"
	"github.com/strandline-db/strandline/server/rules/internal/backfill"
	"github.com/strandline-db/strandline/server/rules/internal/repairer"
	"github.com/strandline-db/strandline/server/rules/internal/schedule"
)

// repairResults repairs the results of the groups that this node evaluates, until ctx ends.
func (m *Manager) repairResults(ctx context.Context, service *backfill.Service) {
	repairer.Work(ctx, repairer.Options{
		Groups:    m.recordingGroups,
		State:     m.o.repairState,
		Arrivals:  m.o.Arrivals.tracker,
		Evaluator: service,
		Store:     m.o.Store,
		Written:   m.metrics.repaired,
		Clock:     m.o.Clock,
		Logger:    m.o.Logger,
	})
}

// recordingGroups returns the groups with recording rules, including those that other nodes evaluate.
func (m *Manager) recordingGroups() (list []repairer.Group) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, g := range m.mu.groups {
		if !slices.ContainsFunc(g.spec.Rules, func(r Spec) bool { return !r.Alerting }) {
			continue
		}

		found := repairer.Group{ID: g.spec.id(), Owner: g.spec.party().Group}
		if l := g.ledger.Load(); l != nil {
			found.Run = l.Run
		}
		list = append(list, found)
	}
	return list
}

func (o *Options) repairState() repairer.State {
	now := o.Clock.Now()
	switch {
	case !o.leads():
		return repairer.Inactive
	case o.Outages.history().Ongoing():
		return repairer.Unavailable
	case now.Sub(o.Outages.history().RecoveredAt(now)) < schedule.ReconnectTime:
		return repairer.Recovering
	}
	return repairer.Available
}

// repairedRules implements repairer.Rules.
type repairedRules struct {
	spec   *GroupSpec
	o      *Options
	access *atomic.Pointer[auth.Access]
}

// Prepare implements repairer.Rules.
func (r repairedRules) Prepare(ctx context.Context) (context.Context, *backfill.Repair) {
	access := r.access.Load()
	if access == nil {
		return ctx, nil
	}

	source := arrival.Source{Group: r.spec.id(), Offset: r.spec.Offset, Repair: true}
	return r.o.contextOf(ctx, access), &backfill.Repair{
		Group:    liveGroup{spec: r.spec, access: access}.snapshot(time.Time{}),
		Client:   r.spec.party().Client(),
		Appender: r.o.Arrivals.observing(r.o.Appender, source),
	}
}
