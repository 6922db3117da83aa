package wiring

import "github.com/strandline-db/strandline/server/changes"

// Changes finds the metrics whose behavior changed during a time range.
type Changes struct {
	FeatureDefaults
	*changes.Finder
}

// Start implements Feature.
func (f *Changes) Start(c *Core) error {
	f.Finder = changes.New(c.Reader, c.Query.Parser(), c.o.QueryTimeout, c.o.QueryMaxSeries)
	return nil
}
