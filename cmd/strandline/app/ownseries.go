package app

import (
	"context"

	"github.com/strandline-db/strandline/cmd/strandline/internal/ownseries"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/rules"
)

// ownSeriesFeature separates the metrics that this installation stores about itself from those of other installations.
type ownSeriesFeature struct {
	featureDefaults
	ownseries.Set
}

func (f *ownSeriesFeature) start(s *services) error {
	f.Start(ownseries.Options{
		Interval:  s.env.cfg.SelfScrapeInterval,
		Target:    s.Target(),
		Store:     s.store.db,
		Reader:    query.Scoped(s.store.reader()),
		StoredKey: s.Ingest.KeyAfterDrops,
		Clock:     s.env.clock(),
		Logger:    s.env.log,
	})
	return nil
}

func (f *ownSeriesFeature) startTasks(s *services) (stop func()) {
	if s.env.cfg.SelfScrapeInterval == 0 {
		return func() {}
	}
	return wiring.Background(f.Watch, func(ctx context.Context) { s.standby.WhileActive(ctx, f.Record) })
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
