package wiring

import (
	"context"

	"github.com/strandline-db/strandline/server/pushgroups"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// PushGroups keeps the groups of Pushgateway clients, and repeats their samples. It must precede Rules, whose first
// evaluation needs them.
type PushGroups struct {
	FeatureDefaults
	*pushgroups.Service
	// IsTeamRemoved is optional; see pushgroups.Options.
	IsTeamRemoved func(id string) bool
}

// Start implements Feature.
func (f *PushGroups) Start(c *Core) error {
	f.Service = c.Pushes
	f.Open(pushgroups.Options{
		Records: c.documents(), Appender: c.Ingest.WithDrops(c.Arrivals.Observing(c.documents())), Relabeler: c.Ingest,
		Node: c.Node, IsTeamRemoved: f.IsTeamRemoved, Lookback: c.o.Lookback, Clock: c.Clock, Logger: c.o.Log})
	return nil
}

// StartTasks implements Feature.
func (f *PushGroups) StartTasks(c *Core) (stop func()) {
	// After a downtime, the first query must find the groups. A cluster node cannot wait for that, because it may have no quorum.
	if !topology.InCluster(c.Node) && c.Node.CheckWrite() == nil {
		_, _ = f.Repeat(context.Background()) // Run retries it, and logs the error.
	}
	return Background(func(ctx context.Context) { topology.WhileActive(ctx, c.Node, f.Run) })
}
