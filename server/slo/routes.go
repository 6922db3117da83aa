package slo

import (
	_ "embed"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/rules"
)

//go:embed openapi.yaml
var definitions string

// Routes returns the routes of SLOs. See [server.Feature].
func (a *API) Routes() []routing.Route {
	return routing.Declare(routing.Alerts, definitions, []routing.Route{
		{
			Methods: []string{"GET"}, Path: Path, AllowHEAD: true,
			Summary: "Get the status of all SLOs",
			Role:    auth.Read, Scoped: true, Admission: routing.QueuedByHandler, NoRestart: true,
			Response: routing.Schema{Name: "SLOs", Value: statusList{}},
			Handler:  a.serveList,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/slo/{name}",
			Summary: "Get the definition of a stored SLO",
			Role:    auth.Read, Scoped: true, Group: "ruler", Admission: routing.QueuedSeparately, NoRestart: true,
			Params:   "team tenant",
			Response: routing.Schema{Name: "StoredSLO", Value: storedSLO{}},
			Handler:  rules.Handler(a.serveStored),
		},
		{
			Methods: []string{"PUT"}, Path: "/api/v1/slo/{name}",
			Summary: "Create or replace an SLO",
			Role:    auth.Editor, Scoped: true, Group: "ruler",
			Params: "version team tenant", Body: routing.JSON,
			Response: routing.Schema{Name: "StoredSLO", Value: storedSLO{}},
			Handler:  rules.Handler(a.serveStored),
		},
		{
			Methods: []string{"DELETE"}, Path: "/api/v1/slo/{name}",
			Summary: "Delete a stored SLO",
			Role:    auth.Editor, Scoped: true, Group: "ruler",
			Params:   "version team tenant",
			Response: routing.Schema{Name: "StoredSLO", Value: storedSLO{}},
			Handler:  rules.Handler(a.serveStored),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/slo_preview",
			Summary: "Compute the status of an SLO without saving it",
			Role:    auth.Read, Scoped: true, Admission: routing.QueuedByHandler, NoRestart: true,
			Params:   "definition! rule_view",
			Response: routing.Schema{Name: "SLO", Value: Status{}},
			Handler:  rules.Handler(a.preview),
		},
	})
}
