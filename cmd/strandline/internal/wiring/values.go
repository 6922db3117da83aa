package wiring

import "github.com/strandline-db/strandline/server/dash"

// valuesFeature serves metric values as plain JSON.
type valuesFeature struct {
	FeatureDefaults
	*dash.Dash
}

func (f *valuesFeature) Start(c *Core) (err error) {
	o := &dash.Options{Lookback: c.o.Lookback, Timeout: c.o.QueryTimeout, Budget: c.o.Budget, Fresh: c.API.Fresh,
		Clock: c.o.Clock, Registerer: c.o.Registry, Logger: c.o.Log}
	f.Dash, err = dash.New(c.Reader, c.Query, extend(c.ext.Values, o))
	return err
}

func (f *valuesFeature) Stop() error { return f.Close() }
