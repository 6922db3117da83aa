package wiring

import (
	"fmt"

	"github.com/strandline-db/strandline/server/dashboards"
)

// dashboardFeature stores dashboards, and serves those of dashboard files.
type dashboardFeature struct {
	FeatureDefaults
	*dashboards.Service
}

func (f *dashboardFeature) Start(c *Core) (err error) {
	o := &dashboards.Options{Store: c.documents(), Import: rejectImport, Export: rejectExport}
	if o.Shipped, err = DashboardsOf(c.o.Files); err != nil {
		return err
	}
	f.Service, err = dashboards.New(extend(c.ext.Dashboards, o))
	return err
}

// errNoGrafana is the result of a conversion unless Extensions.Dashboards supplies the converter, which is large.
var errNoGrafana = fmt.Errorf("%w: this program cannot convert Grafana dashboards; use `strandline dashboard import` or `strandline dashboard export`",
	dashboards.ErrBadDashboard)

func rejectImport([]byte) (*dashboards.Imported, error) { return nil, errNoGrafana }

func rejectExport(string, *dashboards.Dashboard) ([]byte, []dashboards.Note, error) {
	return nil, nil, errNoGrafana
}
