package wiring

import (
	"context"

	"github.com/strandline-db/strandline/server/api"
)

// API serves the Prometheus HTTP API.
type API struct {
	FeatureDefaults
	*api.API
	// Options has the program's limits, settings and administration. Start adds the connections to other components.
	Options api.Options
}

// Start implements Feature.
func (f *API) Start(c *Core) error {
	c.API = f

	wal := c.DB.Stats().Log
	o := f.Options
	o.Node = c.Node
	o.Routes = c.HTTP.Routes()
	o.Version = buildInfo(c.o.Version)
	o.Notifications = c.notifications
	o.ExternalLabels = c.o.ExternalLabels
	o.Retention = func() string { return FormatRetention(c.DB.Retention()) }
	o.DownsampledBefore = c.DB.DownsampledBefore
	o.Corruptions = wal.Damaged
	o.Replayed = wal.Segments
	o.Blocks = c.blocks
	o.Gatherer = c.o.Registry
	o.RenamedReplicaLabel = c.Labels.readReplicaLabel
	o.Budget = c.o.Budget
	o.Clock = c.Clock
	o.Logger = c.o.Log

	// The rules start later, but before the first request.
	o.InView = func(ctx context.Context, p api.Params) (context.Context, string, []string, error) {
		return c.Rules.previews.InView(ctx, p)
	}

	f.API = api.New(c.Reader, c.Query, &o)
	return nil
}

// Stop implements Feature.
func (f *API) Stop() error { return f.Close() }
