package wiring

import (
	"github.com/strandline-db/strandline/server/dashboards"
	"github.com/strandline-db/strandline/server/dashboards/grafana"
)

// dashboardFeature stores dashboards, and serves those of dashboard files.
type dashboardFeature struct {
	FeatureDefaults
	*dashboards.Service
}

func (f *dashboardFeature) Start(c *Core) (err error) {
	o := &dashboards.Options{Store: c.documents(), Import: grafana.Convert, Export: grafana.Export}
	if o.Shipped, err = hostDashboards(c.o.Files); err != nil {
		return err
	}
	f.Service, err = dashboards.New(extend(c.ext.Dashboards, o))
	return err
}
