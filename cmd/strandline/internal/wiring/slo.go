package wiring

import "github.com/strandline-db/strandline/server/slo"

// sloFeature reports and stores SLOs. The rule manager evaluates their rules.
type sloFeature struct {
	FeatureDefaults
	*slo.API
}

func (f *sloFeature) Start(c *Core) (err error) {
	f.API, err = slo.NewAPI(c.Query, &slo.Options{Timeout: c.o.QueryTimeout, Clock: c.o.Clock, Registerer: c.o.Registry,
		Storage: c.DB, Catalog: c.Rules.Catalog})
	return err
}

func (f *sloFeature) Stop() error { return f.Close() }
