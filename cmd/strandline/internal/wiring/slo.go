package wiring

import "github.com/strandline-db/strandline/server/slo"

// SLO reports and stores SLOs. The rule manager evaluates their rules, so it must follow Rules.
type SLO struct {
	FeatureDefaults
	*slo.API
}

// Start implements Feature.
func (f *SLO) Start(c *Core) (err error) {
	c.SLO = f
	f.API, err = slo.NewAPI(c.Query, &slo.Options{Timeout: c.o.QueryTimeout, Clock: c.Clock, Registerer: c.o.Registry,
		Storage: c.DB, Catalog: c.Rules.Catalog})
	return err
}

// Stop implements Feature.
func (f *SLO) Stop() error { return f.Close() }
