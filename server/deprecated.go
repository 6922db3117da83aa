//lint:file-ignore SA1019 This file adapts the deprecated names of package api.

package server

import (
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/influxhttp"
	"github.com/strandline-db/strandline/server/internal/otlphttp"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Ingest handles remote write requests. Handle is called concurrently.
//
// Deprecated: Use Feature.
type Ingest interface{ Handle(*fasthttp.RequestCtx) }

// API handles a set of paths. Handle returns false for any other path, and is called concurrently.
//
// Deprecated: Use Feature.
type API interface {
	Handle(*fasthttp.RequestCtx) bool
}

// Services has the handler for each service of api.Routes. It omits api.ServiceRemoteWrite,
// which is an Ingest, and the services that are built into the Server.
//
// Deprecated: Use Options.Features.
type Services map[api.Service]API

// MountServices installs the handlers of api.Routes and makes the server ready. A service
// receives only the requests that the table assigns to it. The caller must not modify services.
//
// Deprecated: Use MountFeatures.
func (s *Server) MountServices(i Ingest, services Services) { s.mount(adapt(i, services, nil)) }

// Mount is like MountServices, but offers each request to apis in order, until one handles it. Unless
// Options.ListedRoutesOnly is set, they can also serve paths that are not in the route table. The role
// for such a path depends on its prefix, whatever the method:
//
//   - write for /api/v1/otlp/ and /api/v1/import/
//   - admin for /api/v1/admin/ and for paths outside /api/v1/
//   - read for the rest of /api/v1/
//
// Deprecated: Use MountFeatures.
func (s *Server) Mount(i Ingest, apis ...API) { s.mount(adapt(i, nil, apis)) }

// MountWriteServices is like MountWriteFeatures, but selects the handler of a request as MountServices does.
//
// Deprecated: Use MountWriteFeatures.
func (s *Server) MountWriteServices(i Ingest, services Services) {
	s.mountEarly(adapt(i, services, nil))
}

// MountWrites is like MountWriteFeatures, but selects the handler of a request as Mount does.
//
// Deprecated: Use MountWriteFeatures.
func (s *Server) MountWrites(i Ingest, apis ...API) { s.mountEarly(adapt(i, nil, apis)) }

func adapt(i Ingest, services Services, apis []API) *handlers {
	return &handlers{other: func(rc *fasthttp.RequestCtx, r *routing.Route) bool {
		if r.Service == api.ServiceRemoteWrite {
			i.Handle(rc)
			return true
		}
		if service := services[r.Service]; service != nil && r.Service != "" {
			return service.Handle(rc)
		}
		return slices.ContainsFunc(apis, func(a API) bool { return a.Handle(rc) })
	}}
}

// releasedRoutes returns the routes of a server without Options.Features, except its own.
func releasedRoutes() (routes []routing.Route) {
	for _, r := range api.Routes() {
		switch {
		case r.Service == api.ServiceServer, r.Service == api.ServiceUI:
			continue
		case r.Service == api.ServiceOTLP:
			r.Finish = otlphttp.ConvertError
		case influxhttp.IsPath(r.Path):
			r.Finish = influxhttp.Finish
		}
		routes = append(routes, r)
	}
	return routes
}

// additionalRoute returns the route of a path that a program adds with Mount.
func additionalRoute(path string) *routing.Route {
	// The handler may call the query engine without the request's context.
	r := &routing.Route{Group: groupOther, Role: auth.Admin, Admission: routing.QueuedByHandler, NoRestart: true}
	switch {
	case strings.HasPrefix(path, otlpPrefix), strings.HasPrefix(path, "/api/v1/import/"):
		r.Group = groupWrite
		r.Role = auth.Write
	case strings.HasPrefix(path, "/api/v1/admin/"):
		r.Group = "admin"
	case strings.HasPrefix(path, api.Prefix):
		r.Group = "api"
		r.Role = auth.Read
	}
	return r
}

// Schemas returns the named response types, for api.Options.Schemas.
//
// Deprecated: Each route declares its response type.
func Schemas() map[string]any { return routing.Schemas(new(Server).ownRoutes()) }

// AuthorScope is auth.Authenticator.ScopeOf for the current credentials. It is safe for concurrent use.
//
// Deprecated: Use AccessOf.
func (s *Server) AuthorScope(author auth.Author) (*scope.Scope, bool) {
	if a := s.auth.Load(); a != nil {
		return a.ScopeOf(author)
	}
	return nil, false
}
