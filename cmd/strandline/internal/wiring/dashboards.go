package wiring

import (
	"fmt"

	"github.com/strandline-db/strandline/server/dashboards"
)

// Dashboards stores dashboards, and serves those of dashboard files.
type Dashboards struct {
	FeatureDefaults
	*dashboards.Service
	// Options has the program's values. Start adds the store and Options.Files. Without converters, Grafana files are rejected.
	Options dashboards.Options
}

// Start implements Feature.
func (f *Dashboards) Start(c *Core) (err error) {
	c.Dashboards = f

	o := f.Options
	o.Store = c.documents()
	o.Node = c.Node
	if o.Import == nil {
		o.Import = rejectImport
		o.Export = rejectExport
	}
	if o.Shipped, err = DashboardsOf(c.o.Files); err != nil {
		return err
	}

	f.Service, err = dashboards.New(&o)
	return err
}

// errNoGrafana is the result of a conversion unless the program supplies the converter, which is large.
var errNoGrafana = fmt.Errorf("%w: this program cannot convert Grafana dashboards; use `strandline dashboard import` or `strandline dashboard export`",
	dashboards.ErrBadDashboard)

func rejectImport([]byte) (*dashboards.Imported, error) { return nil, errNoGrafana }

func rejectExport(string, *dashboards.Dashboard) ([]byte, []dashboards.Note, error) {
	return nil, nil, errNoGrafana
}
