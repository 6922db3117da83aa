package alertmanager

import (
	_ "embed"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
)

//go:embed openapi.yaml
var definitions string

// Routes returns the routes of silences and of the delivery of alerts. See [server.Feature].
func (a *SilenceAPI) Routes() []routing.Route {
	return routing.Declare(routing.Alerts, definitions, []routing.Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/silences",
			Summary: "List the active silences of each configured Alertmanager",
			Role:    auth.Read, Scoped: true, Group: "alerts", Admission: routing.QueuedSeparately,
			Response: routing.Schema{Name: "Silences", Value: silenceList{}},
			Handler:  a.list,
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/silences",
			Summary: "Create a silence in the configured Alertmanagers",
			Role:    auth.Editor, Scoped: true, Group: "alerts", AuditBody: true,
			Body:   routing.JSON,
			Status: 201, Response: routing.Schema{Name: "ChangedSilences", Value: changedSilences{}},
			Handler: a.create,
		},
		{
			Methods: []string{"DELETE"}, Path: "/api/v1/silences/{id}",
			Summary: "Expire a silence",
			Role:    auth.Editor, Scoped: true, Group: "alerts",
			Response: routing.Schema{Name: "ChangedSilences", Value: changedSilences{}},
			Handler:  a.expire,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/alert_delivery",
			Summary: "Report whether each Alertmanager has received, silenced or inhibited an alert",
			Role:    auth.Read, Scoped: true, Group: "alerts", Admission: routing.QueuedSeparately,
			Params:   "alert!",
			Response: routing.Schema{Name: "AlertDelivery", Value: deliveryList{}},
			Handler:  a.serveDelivery,
		},
	})
}
