package wiring

import (
	"context"

	"github.com/strandline-db/strandline/server/pushgroups"
)

// pushFeature keeps the groups of Pushgateway clients, and repeats their samples.
type pushFeature struct {
	FeatureDefaults
	*pushgroups.Service
	isStandalone bool
}

func (f *pushFeature) Start(c *Core) error {
	o := extend(c.ext.Pushes, &pushgroups.Options{
		Records: c.documents(), Appender: c.Ingest.WithDrops(c.Arrivals.Observing(c.documents())),
		Relabeler: c.Ingest, Lookback: c.o.Lookback, Clock: c.o.Clock, Logger: c.o.Log})

	f.Service = c.Pushes
	f.isStandalone = o.Cluster == nil
	f.Open(*o)
	return nil
}

func (f *pushFeature) StartTasks(c *Core) (stop func()) {
	// After a downtime, the first query must find the groups. A cluster node cannot wait for that, because it may have no quorum.
	if f.isStandalone && c.ext.CheckWrite() == nil {
		_, _ = f.Repeat(context.Background()) // Run retries it, and logs the error.
	}
	return Background(func(ctx context.Context) { c.ext.WhileActive(ctx, f.Run) })
}
