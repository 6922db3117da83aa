package wiring

import (
	"context"

	"github.com/strandline-db/strandline/server/senders"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// Senders reports the senders that have stopped without stale markers.
type Senders struct {
	FeatureDefaults
	*senders.Service
}

// Start implements Feature.
func (f *Senders) Start(c *Core) error {
	f.Service = c.Senders
	f.Open(senders.Storage{
		Records:     c.documents(),
		Targets:     func() (senders.Targets, bool) { return c.Rules.Manager.Targets() },
		RecoveredAt: c.Outages.RecoveredAt,
	})
	return c.o.Registry.Register(f.Collector())
}

// StartTasks implements Feature.
func (f *Senders) StartTasks(c *Core) (stop func()) {
	return Background(func(ctx context.Context) { topology.WhileActive(ctx, c.Node, f.Run) })
}
