package app

import (
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/dash"
)

// valuesFeature applies the settings to the endpoints for metric values.
type valuesFeature struct {
	wiring.Values
	env *environment
}

// Start implements wiring.Feature.
func (f *valuesFeature) Start(core *wiring.Core) error {
	c := f.env.cfg
	f.Options = dash.Options{
		MaxMetrics:       c.DashboardMaxMetrics,
		MaxSeries:        c.DashboardMaxSeries,
		MaxResponseBytes: int(c.DashboardMaxResponseBytes),
		CacheLife:        orNegative(c.DashboardCacheLife),
		CacheBytes:       f.env.memory().dashboardCache,
		Ready:            f.env.health.ready,
	}
	return f.Values.Start(core)
}
