package rules

import (
	"context"
	"slices"
	"time"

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
	case !o.Node.Active():
		return repairer.Inactive
	case o.Outages.history().Ongoing():
		return repairer.Unavailable
	case now.Sub(o.Outages.history().RecoveredAt(now)) < schedule.ReconnectTime:
		return repairer.Recovering
	}
	return repairer.Available
}

// prepareRepair implements repairer.PrepareFunc. The group must have its ledger.
func (g *group) prepareRepair(ctx context.Context) (context.Context, *backfill.Repair) {
	access := g.ledger.Load().access.Load()
	if access == nil {
		return ctx, nil
	}

	source := arrival.Source{Group: g.spec.id(), Offset: g.spec.Offset, Repair: true}
	return g.o.contextOf(ctx, access), &backfill.Repair{
		Group:    liveGroup{spec: g.spec, access: access}.snapshot(time.Time{}),
		Client:   g.spec.party().Client(),
		Appender: g.o.Arrivals.observing(g.o.Appender, source),
	}
}
