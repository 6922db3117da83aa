package server

import (
	_ "embed"
	"slices"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/influxhttp"
	"github.com/strandline-db/strandline/server/internal/routing"
)

//go:embed openapi.yaml
var definitions string

// ownRoutes returns the routes that a Server handles itself.
func (s *Server) ownRoutes() []routing.Route {
	return slices.Concat(s.clientRoutes(), s.uiRoutes(), s.tenantRoutes(), s.lifecycleRoutes())
}

func (s *Server) tenantRoutes() []routing.Route {
	return routing.Declare(routing.Administration, definitions, []routing.Route{
		{
			Methods: []string{"DELETE"}, Path: "/api/v1/admin/first_tenant",
			Summary: "Reset the only tenant that a server without tenant-label serves. The next write with a tenant header sets it again",
			Role:    auth.Admin, Group: "admin",
			Status:  204,
			Handler: s.resetFirstTenant,
		},
	})
}

// clientRoutes returns the routes of the browser client. Package web serves the module.
func (s *Server) clientRoutes() []routing.Route {
	return routing.Declare(routing.Live, definitions, []routing.Route{
		{
			Methods: []string{"GET"}, Path: pathClient, AllowHEAD: true,
			Summary: "Get the browser client for live queries, an ES module that a page of any origin can import",
			Role:    routing.Public, Group: "page", BeforeMount: true,
			Content: "text/javascript",
		},
		{
			Methods: []string{"GET"}, Path: pathOriginCheck,
			Summary: "Check whether the origin in the Origin header may use the browser client: responds with 403 if not. A page of any origin can read the response",
			Role:    routing.Public, Group: "page", BeforeMount: true,
			Handler: s.checkOrigin,
		},
	})
}

// uiRoutes omits the views of the web UI, which are public and are listed by web.IsView. The view /query is an
// exception because it shares its path with an InfluxDB route. Package web serves the routes without a handler.
func (s *Server) uiRoutes() []routing.Route {
	return routing.Declare(routing.UI, definitions, []routing.Route{
		{
			Methods: []string{"GET", "POST", "DELETE"}, Path: pathSession, AnyMethod: true,
			Summary: "Get the caller's name and roles. The web UI signs in with POST and signs out with DELETE",
			Role:    routing.Public, Group: "session",
			Params:   "cookie_path",
			Response: routing.Schema{Name: "Session", Value: sessionResponse{}},
			Handler:  s.session,
		},
		{
			Methods: []string{"GET"}, Path: pathLogin, AllowHEAD: true,
			Summary: "Sign in to the web UI at the OpenID Connect provider. This is also the redirect URI",
			Role:    routing.Public, Group: "session",
			Status:  303,
			Handler: s.login,
		},
		{
			Methods: []string{"GET"}, Path: "/query",
			Summary: "Open the query view of the web UI",
			Role:    routing.Public, Group: "page", BeforeMount: true,
			Content: "text/html",
		},
		{
			Methods: []string{"GET"}, Path: "/licences.txt",
			Role: routing.Public, Group: "page", BeforeMount: true,
		},
		{
			Methods: []string{"GET"}, Path: "/assets/",
			Role: routing.Public, Group: "page", BeforeMount: true,
		},
	})
}

func (s *Server) lifecycleRoutes() []routing.Route {
	return routing.Declare(routing.Lifecycle, definitions, []routing.Route{
		{
			Methods: []string{"GET"}, Path: "/-/healthy", AllowHEAD: true,
			Summary: "Health check: responds with 200 while the process is running",
			Role:    routing.Public, Group: "health", BeforeMount: true,
			Content: routing.PlainText,
			Handler: healthy,
		},
		{
			Methods: []string{"GET"}, Path: "/-/ready", AllowHEAD: true,
			Summary: "Readiness check: responds with 200 after WAL replay, and with 503 during startup and shutdown. With degraded=true, a node that has lost its quorum but still serves reads also responds with 200",
			Role:    routing.Public, Group: "health", BeforeMount: true,
			Content: routing.PlainText,
			Handler: s.readiness(s.ready),
		},
		{
			Methods: []string{"GET"}, Path: "/-/primary", AllowHEAD: true,
			Summary: "Health check for the load balancer of a standby pair: like /-/ready, but responds with 503 on a standby",
			Role:    routing.Public, Group: "health",
			Content: routing.PlainText,
			Handler: s.primary,
		},
		{
			Methods: []string{"GET"}, Path: "/health", AllowHEAD: true,
			Summary: "Alias of /-/healthy for VictoriaMetrics and InfluxDB clients. The response is JSON for InfluxDB clients and with Accept: application/json",
			Role:    routing.Public, Group: "health", BeforeMount: true,
			Content: routing.PlainText,
			Handler: influxhttp.Health,
		},
		{
			Methods: []string{"GET"}, Path: "/ping", AllowHEAD: true,
			Summary: "Health check for InfluxDB clients",
			Role:    routing.Public, Group: "health", BeforeMount: true,
			Handler: influxhttp.Ping,
		},
		{
			Methods: []string{"GET"}, Path: "/ready", AllowHEAD: true,
			Summary: "Alias of /-/ready for InfluxDB clients",
			Role:    routing.Public, Group: "health", BeforeMount: true,
			Content: routing.JSON, Response: routing.Schema{Name: "InfluxReady"},
			Handler: s.readiness(influxhttp.Ready),
		},
		{
			Methods: []string{"GET"}, Path: "/metrics", AllowHEAD: true,
			Summary: "Get the server's own metrics",
			Role:    auth.Read, Group: "metrics", Admission: routing.Unqueued, BeforeMount: true,
			Content: routing.PlainText,
			Handler: s.o.Metrics,
		},
		{
			Methods: []string{"POST", "PUT"}, Path: "/-/reload", AnyMethod: true,
			Summary: "Reload the configuration and report any errors in it",
			Role:    auth.Admin, Group: "admin", BeforeMount: true,
			Content: routing.PlainText,
			Handler: lifecycle(s.o.Reload, reloadOutcome),
		},
		{
			Methods: []string{"POST", "PUT"}, Path: "/-/quit", AnyMethod: true,
			Summary: "Shut the server down gracefully, like SIGTERM",
			Role:    auth.Admin, Group: "admin", BeforeMount: true,
			Content: routing.PlainText,
			Handler: lifecycle(s.o.Quit, quitOutcome),
		},
		{
			Methods: []string{"GET"}, Path: "/debug/pprof/", AllowHEAD: true,
			Summary: "List Go runtime profiles, which are served below this path",
			Role:    auth.Admin, Group: "pprof", BeforeMount: true,
			Content: "text/html",
			Handler: profile,
		},
	})
}
