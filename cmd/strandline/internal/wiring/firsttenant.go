package wiring

import (
	"context"

	"github.com/strandline-db/strandline/server"
)

// firstTenantFeature lets the server record the first tenant, and then closes the live connections of other tenants.
type firstTenantFeature struct{ FeatureDefaults }

func (firstTenantFeature) StartTasks(c *Core) (stop func()) {
	c.HTTP.SetRecords(c.DB)
	return Background(func(ctx context.Context) { server.WatchFirstTenant(ctx, c.DB, c.Live.Recheck) })
}
