package wiring

import (
	"context"

	"github.com/strandline-db/strandline/server/senders"
)

// senderFeature reports the senders that have stopped without stale markers.
type senderFeature struct {
	FeatureDefaults
	*senders.Service
}

func (f *senderFeature) Start(c *Core) error {
	f.Service = c.Senders
	f.Open(senders.Storage{
		Records:     c.documents(),
		Targets:     func() (senders.Targets, bool) { return c.Rules.Manager.Targets() },
		RecoveredAt: c.Outages.RecoveredAt,
	})
	return c.o.Registry.Register(f.Collector())
}

func (f *senderFeature) StartTasks(c *Core) (stop func()) {
	return Background(func(ctx context.Context) { c.ext.WhileActive(ctx, f.Run) })
}
