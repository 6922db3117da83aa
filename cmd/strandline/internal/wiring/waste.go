package wiring

import (
	"path/filepath"

	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/cmd/strandline/internal/waste"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Waste reports the cost and the use of metrics, and manages drops.
type Waste struct {
	FeatureDefaults
	*waste.Service
	// Relabeling is optional, and returns the relabeling rules of writes that are in effect.
	Relabeling func() []*relabel.Config
}

// Stop implements Feature.
func (f *Waste) Stop() error {
	f.Close()
	return nil
}

// Start must precede the first query. The features that it uses may start later, but before the first request.
func (f *Waste) Start(c *Core) error {
	o := waste.Options{Storage: c.documents(), Query: c.Query, FS: vfs.OS{}, File: filepath.Join(c.o.Dir, "metric-usage.json"),
		Logger: c.o.Log, Drops: c.Drops, Reader: c.Stored, Appender: c.documents(),
		QueryReader: c.Reader, Relabeling: f.Relabeling, Node: c.Node, Clock: c.Clock,
		RuleAccess:         func(o *rules.Origin) (*auth.Access, error) { return c.Rules.Catalog.AccessOf(o) },
		OwnerAccess:        c.HTTP.AccessOf,
		SubscriptionAccess: func(id string) *auth.Access { return c.Rules.Alerts.AccessOf(id) },
		Dashboards:         func(fn func(team, id string, text []byte)) error { return c.Dashboards.Each(fn) },
		Subscriptions:      func(fn func(team, id, name, expr string)) { c.Rules.Alerts.EachQuery(fn) },
		Rules:              func() []rules.GroupSpec { return append(c.Rules.Catalog.Groups(), c.Rules.Catalog.InactiveGroups()...) },
	}
	f.Service = waste.Open(o)
	return nil
}

// StartTasks implements Feature.
func (f *Waste) StartTasks(*Core) (stop func()) { return Background(f.MarkStaleSeries) }
