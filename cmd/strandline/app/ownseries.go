package app

import (
	"context"

	"github.com/strandline-db/strandline/cmd/strandline/internal/ownseries"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// ownSeriesFeature separates the metrics that this installation stores about itself from those of other installations.
type ownSeriesFeature struct {
	wiring.FeatureDefaults
	env *environment
	ownseries.Set
}

// Start implements wiring.Feature.
func (f *ownSeriesFeature) Start(c *wiring.Core) error {
	f.Set.Start(ownseries.Options{
		Interval:  f.env.cfg.SelfScrapeInterval,
		Target:    c.Target(),
		Store:     c.DB,
		Reader:    query.Scoped(c.Stored),
		StoredKey: c.Ingest.KeyAfterDrops,
		Clock:     c.Clock,
		Logger:    f.env.log,
	})
	return nil
}

// StartTasks implements wiring.Feature.
func (f *ownSeriesFeature) StartTasks(c *wiring.Core) (stop func()) {
	if f.env.cfg.SelfScrapeInterval == 0 {
		return func() {}
	}
	return wiring.Background(f.Watch, func(ctx context.Context) { topology.WhileActive(ctx, c.Node, f.Record) })
}

// observing is wiring.SelfScrape.WrapOwn.
func (f *ownSeriesFeature) observing(next server.Appender) server.Appender {
	return f.Observing(next)
}

// restrictBuiltInAlerts makes the built-in alerts in groups read only the series of this installation. The local group
// needs no restriction, because it does not read the storage.
func (f *ownSeriesFeature) restrictBuiltInAlerts(groups []rules.GroupSpec) {
	for i, g := range groups {
		if g.File == selfAlertsFile && !isLocalGroup(g) {
			rules.RestrictInput(&groups[i], f.Scope())
		}
	}
}
