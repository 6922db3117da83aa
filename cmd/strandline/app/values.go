package app

import (
	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/server/dash"
)

// extendValues is wiring.Extensions.Values.
func (s *services) extendValues(o *dash.Options) {
	c := s.env.cfg
	o.MaxMetrics = c.DashboardMaxMetrics
	o.MaxSeries = c.DashboardMaxSeries
	o.MaxResponseBytes = int(c.DashboardMaxResponseBytes)
	o.CacheLife = orNegative(c.DashboardCacheLife)
	o.CacheBytes = s.env.memory().dashboardCache
	o.Ready = s.env.health.ready
	if s.store.cluster != nil {
		o.Warnings = cluster.Warnings
	}
}
