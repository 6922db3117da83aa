package wiring

import (
	"context"

	"github.com/strandline-db/strandline/server"
)

// FirstTenant lets the server record the first tenant, and then closes the live connections of other tenants.
type FirstTenant struct{ FeatureDefaults }

// StartTasks implements Feature.
func (FirstTenant) StartTasks(c *Core) (stop func()) {
	c.HTTP.SetRecords(c.DB)
	return Background(func(ctx context.Context) { server.WatchFirstTenant(ctx, c.DB, c.Live.Recheck) })
}
