package app

import (
	"github.com/strandline-db/strandline/server/dashboards"
	"github.com/strandline-db/strandline/server/dashboards/grafana"
)

// dashboardFeature applies the dashboards setting.
type dashboardFeature struct{ featureDefaults }

func (dashboardFeature) reload(s *services, c *settings) { s.Dashboards.SetFolder(c.Dashboards) }

// extendDashboards is wiring.Extensions.Dashboards.
func (s *services) extendDashboards(o *dashboards.Options) {
	o.Import = grafana.Convert
	o.Export = grafana.Export
	if s.store.cluster != nil {
		o.Sync = assignCluster{s.store.cluster}.SyncMetadata
	}
}
