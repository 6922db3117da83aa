package server

import (
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/otlphttp"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/web"
)

// Feature is a part of the product that serves HTTP requests.
type Feature interface {
	// Routes declares the feature's routes. The server must know them before the storage is open, so New calls
	// Routes before the feature exists, possibly on a nil pointer. Routes must therefore use its receiver only to
	// name handlers. The server calls it again when it mounts the feature.
	Routes() []api.Route
}

// Values of api.Route.Group that the server treats specially.
const (
	groupLive   = "live"   // responses continue until the client disconnects
	groupHealth = "health" // exempt from the Host check
	groupPage   = "page"
	groupWrite  = "write" // ingestion
	groupOther  = "other" // not in the route table
)

func routesOf(features []Feature) (routes []routing.Route) {
	for _, f := range features {
		routes = append(routes, f.Routes()...)
	}
	return routes
}

// Routes returns the route table: the routes of Options.Features, and the server's own. Their handlers must not be
// called.
func (s *Server) Routes() []api.Route { return slices.Clone(s.routes) }

// collectRoutes builds the route table. The server's own routes are last, because /query is a view of the web UI for
// every method that no other route lists.
func (s *Server) collectRoutes() {
	own := s.ownRoutes()
	s.routes = append(routesOf(s.o.Features), own...)
	s.table = routing.NewTable(s.routes)
	s.ownHandlers = map[*routing.Route]fasthttp.RequestHandler{}
	for _, r := range own {
		s.ownHandlers[s.table.Declared(&r)] = r.Handler
	}
}

// findRoute returns the route of a request. It also returns one for a path that is not in the route table.
func (s *Server) findRoute(method string, u *fasthttp.URI) routing.Match {
	m := s.table.FindURI(method, u)
	if m.Route == nil {
		m.Route = unlistedRoute(string(u.Path()))
	}
	return m
}

// unlistedRoute returns the route for a path that is not in the route table.
func unlistedRoute(path string) *routing.Route {
	if web.IsView(path) || web.IsGrafanaLink(path) {
		return &routing.Route{Role: routing.Public, Group: groupPage, BeforeMount: true}
	}

	r := &routing.Route{Role: routing.Public, Group: groupOther, BeforeMount: true}
	if strings.HasPrefix(path, otlpPrefix) {
		r.Finish = otlphttp.ConvertError
	}
	return r
}

// otlpPrefix also covers the paths for logs and traces, whose senders expect an error in their protocol.
const otlpPrefix = "/api/v1/otlp/"
