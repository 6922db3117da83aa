package app

import (
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/dashboards"
	"github.com/strandline-db/strandline/server/dashboards/grafana"
)

// dashboardFeature adds the dashboards setting and the conversion from and to Grafana.
type dashboardFeature struct {
	wiring.Dashboards
	env *environment
}

// Start implements wiring.Feature.
func (f *dashboardFeature) Start(c *wiring.Core) error {
	f.Options = dashboards.Options{Import: grafana.Convert, Export: grafana.Export}
	return f.Dashboards.Start(c)
}

// Reload implements wiring.Feature.
func (f *dashboardFeature) Reload(*wiring.Core) { f.SetFolder(f.env.settings.Dashboards) }
