package dashboards

import (
	_ "embed"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
)

//go:embed openapi.yaml
var definitions string

const historyPath = "/api/v1/dashboard_versions"

// Routes returns the routes of stored dashboards. See [server.Feature].
func (s *Service) Routes() []routing.Route {
	const formats = ". With format=yaml or format=grafana, the response is a file in that format instead"
	return routing.Declare(routing.UI, definitions, []routing.Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/dashboards", AllowTrailingSlash: true,
			Summary: "List dashboards",
			Role:    auth.Read, Scoped: true, Group: "dashboards", Admission: routing.QueuedSeparately,
			Params:   "team all_teams",
			Response: routing.Schema{Name: "Dashboards", Value: listResponse{}},
			Handler:  s.forTeam((*teamService).serveList),
		},
		{ // Other methods require the role editor before they get 405.
			Path: "/api/v1/dashboards",
			Role: auth.Editor, Scoped: true, Group: "dashboards",
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/dashboards/import",
			Summary: "Parse a Strandline or Grafana dashboard without saving it" + formats,
			Role:    auth.Read, Scoped: true, Group: "dashboards",
			Params: "format", Body: routing.YAML,
			Response: routing.Schema{Name: "ImportedDashboard", Value: Imported{}},
			Handler:  s.forTeam((*teamService).serveImport),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/dashboards/{id}",
			Summary: "Get a dashboard" + formats,
			Role:    auth.Read, Scoped: true, Group: "dashboards", Admission: routing.QueuedSeparately,
			Params:   "format team",
			Response: routing.Schema{Name: "Dashboard", Value: getResponse{}},
			Handler:  handler(s.forReader, (*teamService).serveGet),
		},
		{
			Methods: []string{"PUT"}, Path: "/api/v1/dashboards/{id}",
			Summary: "Save a dashboard",
			Role:    auth.Editor, Scoped: true, Group: "dashboards",
			Params: "version team shared", Body: routing.YAML,
			Response: routing.Schema{Name: "ChangedDashboard", Value: changeResponse{}},
			Handler:  s.forTeam((*teamService).servePut),
		},
		{
			Methods: []string{"DELETE"}, Path: "/api/v1/dashboards/{id}",
			Summary: "Delete a dashboard",
			Role:    auth.Editor, Scoped: true, Group: "dashboards",
			Params:   "version team",
			Response: routing.Schema{Name: "ChangedDashboard", Value: changeResponse{}},
			Handler:  s.forTeam((*teamService).serveDelete),
		},
		{
			Methods: []string{"GET"}, Path: historyPath,
			Summary: "List the earlier versions of a dashboard, get one of them, or list deleted dashboards",
			Role:    auth.Editor, Scoped: true, Group: "dashboards",
			Params:   "dashboard version team all_teams",
			Response: routing.Schema{Name: "DashboardVersions", Value: historyResponse{}},
			Handler:  s.forTeam((*teamService).serveHistory),
		},
		{
			Methods: []string{"DELETE"}, Path: historyPath,
			Summary: "Permanently delete the earlier versions of a dashboard",
			Role:    auth.Editor, Scoped: true, Group: "dashboards",
			Params:   "dashboard! team",
			Response: routing.Schema{Name: "ChangedDashboard", Value: changeResponse{}},
			Handler:  s.forTeam((*teamService).serveDeleteHistory),
		},
	})
}
