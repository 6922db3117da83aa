package rules

import (
	_ "embed"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/rules/internal/ruler"
)

//go:embed openapi.yaml
var definitions string

// Routes returns the routes of the state of rules and alerts. See [server.Feature].
func (a *API) Routes() []routing.Route {
	return routing.Declare(routing.Alerts, definitions, []routing.Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/rules",
			Summary: "List rules and their state",
			Role:    auth.Read, Scoped: true, Admission: routing.QueuedSeparately,
			Params:   "type rule_name[] rule_group[] file[] exclude_alerts match[] group_limit group_next_token",
			Response: routing.Schema{Name: "RuleGroups", Value: ruleGroupsJSON{}},
			Handler:  a.serveRules,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/alerts",
			Summary: "List active alerts from alerting rules",
			Role:    auth.Read, Scoped: true, Admission: routing.QueuedSeparately,
			Params:   "exclude_alerts",
			Response: routing.Schema{Name: "Alerts", Value: activeAlertsJSON{}},
			Handler:  a.serveAlerts,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/alertmanagers",
			Summary: "List the configured Alertmanagers",
			Role:    auth.Read, Admission: routing.QueuedSeparately,
			Response: routing.Schema{Name: "Alertmanagers", Value: alertmanagersJSON{}},
			Handler:  a.serveAlertmanagers,
		},
	})
}

// Routes returns the routes of Mimir's ruler API, and the additions that the web UI uses. See [server.Feature].
func (r Ruler) Routes() []routing.Route {
	return routing.Declare(routing.Alerts, definitions, ruler.Routes(r.open, Fail))
}

// Routes returns the routes of backfills. See [server.Feature].
func (b *Backfills) Routes() []routing.Route {
	return routing.Declare(routing.Alerts, definitions, []routing.Route{
		{
			Methods: []string{"GET"}, Path: BackfillPath,
			Summary: "List the backfills of all nodes, newest first",
			Role:    auth.Read, Scoped: true, Group: "ruler", Admission: routing.QueuedSeparately,
			Response: routing.Schema{Name: "Backfills", Value: backfillList{}},
			Handler:  Handler(b.serveList),
		},
		{
			Methods: []string{"POST"}, Path: BackfillPath,
			Summary: "Start evaluating recording rules or an SLO over stored history",
			Role:    auth.Editor, Scoped: true, Group: "ruler",
			Body:   routing.JSON,
			Status: 202, Response: routing.Schema{Name: "Backfill", Value: Backfill{}},
			Handler: Handler(b.start),
		},
		{
			Methods: []string{"GET"}, Path: BackfillPath + "/{id}",
			Summary: "Get the progress or the outcome of a backfill",
			Role:    auth.Read, Scoped: true, Group: "ruler", Admission: routing.QueuedSeparately,
			Response: routing.Schema{Name: "Backfill", Value: Backfill{}},
			Handler:  Handler(b.serveGet),
		},
		{
			Methods: []string{"DELETE"}, Path: BackfillPath + "/{id}",
			Summary: "Cancel a backfill",
			Role:    auth.Editor, Scoped: true, Group: "ruler",
			Response: routing.Schema{Name: "Backfill", Value: Backfill{}},
			Handler:  Handler(b.serveCancel),
		},
	})
}
