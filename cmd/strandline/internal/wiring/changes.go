package wiring

import "github.com/strandline-db/strandline/server/changes"

// changesFeature finds the metrics whose behavior changed during a time range.
type changesFeature struct {
	FeatureDefaults
	*changes.Finder
}

func (f *changesFeature) Start(c *Core) error {
	f.Finder = changes.New(c.Reader, c.Query.Parser(), c.o.QueryTimeout, c.o.QueryMaxSeries)
	return nil
}
