package dash

import (
	_ "embed"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
)

//go:embed openapi.yaml
var definitions string

const (
	realtimeParams   = "metrics! reduce by agg window " + routing.ConsistencyParams
	historicalParams = "metric! period granularity timezone agg reduce by end open format " + routing.ConsistencyParams
)

// Routes returns the routes of the plain JSON values. See [server.Feature].
func (d *Dash) Routes() []routing.Route {
	return routing.Declare(routing.Live, definitions, []routing.Route{
		{
			Methods: []string{"GET"}, Path: PathRealtime, AllowHEAD: true,
			Summary: "Get the latest values as plain JSON",
			Role:    auth.Read, Scoped: true, Group: "dashboard", Admission: routing.QueuedByHandler, NoRestart: true,
			Params:  realtimeParams,
			Content: routing.JSON, Response: routing.Schema{Name: "RealtimeValues"},
			Handler: d.handler(realtimeParams, d.realtime),
		},
		{
			Methods: []string{"GET"}, Path: PathHistorical, AllowHEAD: true,
			Summary: "Get values over a time range as plain JSON",
			Role:    auth.Read, Scoped: true, Group: "dashboard", Admission: routing.QueuedByHandler, NoRestart: true,
			Params:  historicalParams,
			Content: routing.JSON, Response: routing.Schema{Name: "HistoricalValues"}, OrCSV: true,
			Handler: d.handler(historicalParams, d.historical),
		},
	})
}
