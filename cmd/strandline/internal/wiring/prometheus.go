package wiring

import (
	"context"

	"github.com/strandline-db/strandline/server/api"
)

// prometheusFeature serves the Prometheus HTTP API.
type prometheusFeature struct {
	FeatureDefaults
	*api.API
}

func (f *prometheusFeature) Start(c *Core) error {
	wal := c.DB.Stats().Log
	o := &api.Options{
		Routes:            c.HTTP.Routes(),
		Version:           buildInfo(c.o.Version),
		Notifications:     c.notifications,
		ExternalLabels:    c.o.ExternalLabels,
		Retention:         func() string { return FormatRetention(c.DB.Retention()) },
		DownsampledBefore: c.DB.DownsampledBefore,
		Corruptions:       wal.Damaged,
		Replayed:          wal.Segments,
		Blocks:            c.blocks,
		Gatherer:          c.o.Registry,

		RenamedReplicaLabel: c.Labels.readReplicaLabel,
		Budget:              c.o.Budget,
		Clock:               c.o.Clock,
		Logger:              c.o.Log,
	}
	// The rules start later, but before the first request.
	o.InView = func(ctx context.Context, p api.Params) (context.Context, string, []string, error) {
		return c.Rules.previews.InView(ctx, p)
	}
	f.API = api.New(c.Reader, c.Query, extend(c.ext.API, o))
	return nil
}

func (f *prometheusFeature) Stop() error { return f.Close() }
