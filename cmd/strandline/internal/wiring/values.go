package wiring

import "github.com/strandline-db/strandline/server/dash"

// Values serves metric values as plain JSON. It must follow API.
type Values struct {
	FeatureDefaults
	*dash.Dash
	// Options has the program's limits. Start adds the connections to other components.
	Options dash.Options
}

// Start implements Feature.
func (f *Values) Start(c *Core) (err error) {
	c.Values = f

	o := f.Options
	o.Node = c.Node
	o.Fresh = c.API.Fresh
	o.Lookback = c.o.Lookback
	o.Timeout = c.o.QueryTimeout
	o.Budget = c.o.Budget
	o.Clock = c.Clock
	o.Registerer = c.o.Registry
	o.Logger = c.o.Log

	f.Dash, err = dash.New(c.Reader, c.Query, &o)
	return err
}

// Stop implements Feature.
func (f *Values) Stop() error { return f.Close() }
