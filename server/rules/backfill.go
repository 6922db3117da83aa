package rules

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/server/rules/internal/backfill"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Two of the states of a Backfill. Only BackfillSucceeded means that the result equals that of live evaluation.
const (
	BackfillRunning   = backfill.Running
	BackfillSucceeded = backfill.Succeeded
)

const (
	// SLOFile is the GroupSpec.File of the groups that are generated for SLOs.
	SLOFile = "slo"
	// SLOTeamLabel is the label with the team of a stored SLO. It gives each team its own names.
	SLOTeamLabel = backfill.SLOTeamLabel
)

type (
	// Backfill is the status of a backfill.
	Backfill = backfill.Status
	// BackfillRequest selects recording rules and a time range.
	BackfillRequest = backfill.Request
	// BackfillOptions configure Backfills.
	BackfillOptions = backfill.Options
)

// Backfills evaluates recording rules over stored history, and serves /api/v1/backfills. A backfill runs on the
// node that received the request, and its status is a replicated record. It is safe for concurrent use.
type Backfills struct {
	BackfillOptions
	catalog    *Catalog
	service    *backfill.Service
	stopRepair context.CancelFunc
	repairing  sync.WaitGroup
}

// NewBackfills returns Backfills for the groups of a Catalog. They use the Appender, the Budget and the Node
// of its Manager, and repair the results of its groups; see Options.RepairWindow. The caller must close them.
func NewBackfills(c *Catalog, o BackfillOptions) *Backfills {
	b := &Backfills{BackfillOptions: o, catalog: c}
	live := c.m.o
	host := backfill.Host{
		Groups:      b.groups,
		Query:       b.query,
		Appender:    live.Appender,
		Node:        live.Node,
		SyncTimeout: live.SyncTimeout,
		Store:       c.o.Store,
		Budget:      live.Budget,
		Clock:       live.Clock,
		Logger:      live.Logger,
	}
	b.service = backfill.New(host, &b.BackfillOptions)
	ctx, cancel := context.WithCancel(context.Background())
	b.stopRepair = cancel
	if live.Arrivals != nil && live.Store != nil && live.RepairWindow > 0 {
		b.repairing.Go(func() { c.m.repairResults(ctx, b.service) })
	}
	return b
}

// Close interrupts the backfills of this node, and waits until they have recorded that.
func (b *Backfills) Close() {
	b.stopRepair()
	b.service.Close()
	b.repairing.Wait()
}

// RecordDeletion records that the samples of some selectors are deleted between two times in milliseconds. A recomputation
// then keeps the results that may have been computed from them.
func (b *Backfills) RecordDeletion(ctx context.Context, selectors [][]*labels.Matcher, minT, maxT int64) error {
	return b.service.RecordDeletion(ctx, selectors, minT, maxT)
}

func (b *Backfills) query(ctx context.Context, expr string, t time.Time) (promql.Vector, backfill.Estimates, error) {
	var n notes
	v, err := EngineQuery(b.Engine, backfill.Client)(context.WithValue(ctx, notesKey{}, &n), expr, t)
	return v, backfill.Estimates{Warnings: n.warnings, Infos: n.infos}, err
}

// groups returns the groups that a request may backfill. Its scope must include that of the group, because
// evaluating a rule with fewer series would store wrong results. The other groups and the paused rules are excluded.
func (b *Backfills) groups(request context.Context) (permitted, excluded []backfill.Group) {
	active := b.catalog.Groups()
	saved := map[*Origin]time.Time{}
	for _, d := range b.catalog.current() {
		saved[&d.Origin] = time.Unix(d.Saved, 0)
	}
	for i, g := range slices.Concat(active, b.catalog.InactiveGroups()) {
		access, err := b.catalog.AccessOf(g.Origin)
		if err != nil {
			access = g.Origin.SavedAccess()
		}
		group := liveGroup{catalog: b.catalog, spec: &g, access: g.confine(access)}.snapshot(saved[g.Origin])
		evaluated := i < len(active) && err == nil
		if evaluated && scope.Of(request).Contains(access.Reads) && (g.Origin == nil || backfill.MayActFor(request, g.Origin.Team)) {
			permitted = append(permitted, group)
		} else {
			excluded = append(excluded, group)
		}
	}
	return permitted, excluded
}
