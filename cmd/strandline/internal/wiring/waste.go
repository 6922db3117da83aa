package wiring

import (
	"path/filepath"

	"github.com/strandline-db/strandline/cmd/strandline/internal/waste"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/wal/vfs"
)

// wasteFeature reports the cost and the use of metrics, and manages drops.
type wasteFeature struct {
	FeatureDefaults
	*waste.Service
}

func (f *wasteFeature) Stop() error {
	f.Close()
	return nil
}

// Start must precede the first query. The features that it uses may start later, but before the first request.
func (f *wasteFeature) Start(c *Core) error {
	o := waste.Options{Storage: c.documents(), Query: c.Query, FS: vfs.OS{}, File: filepath.Join(c.o.Dir, "metric-usage.json"),
		Logger: c.o.Log, Drops: c.Drops, Reader: c.stored, Appender: c.documents(),
		QueryReader: c.Reader, Relabeling: c.ext.RelabelConfigs, Clock: c.o.Clock,
		RuleAccess:         func(o *rules.Origin) (*auth.Access, error) { return c.Rules.Catalog.AccessOf(o) },
		OwnerAccess:        c.HTTP.AccessOf,
		SubscriptionAccess: func(id string) *auth.Access { return c.Rules.Alerts.AccessOf(id) },
		Dashboards:         func(fn func(team, id string, text []byte)) error { return c.Dashboards.Each(fn) },
		Subscriptions:      func(fn func(team, id, name, expr string)) { c.Rules.Alerts.EachQuery(fn) },
		Rules:              func() []rules.GroupSpec { return append(c.Rules.Catalog.Groups(), c.Rules.Catalog.InactiveGroups()...) },
	}
	f.Service = waste.Open(*extend(c.ext.Waste, &o))
	return nil
}

func (f *wasteFeature) StartTasks(*Core) (stop func()) { return Background(f.MarkStaleSeries) }
