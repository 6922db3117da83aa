package server

import (
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/alerts"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/changes"
	"github.com/strandline-db/strandline/server/dash"
	"github.com/strandline-db/strandline/server/dashboards"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/live"
	"github.com/strandline-db/strandline/server/otlp"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/slo"
)

// stubFeature declares the routes of the real features and three for tests. It replaces their handlers, which
// receive all methods.
type stubFeature struct {
	remoteWrite, other fasthttp.RequestHandler
}

func (f *stubFeature) Routes() []api.Route {
	routes := routesOf([]Feature{
		new(api.API), new(ingest.Handler), new(otlp.Handler), new(live.Server), new(dash.Dash),
		new(dashboards.Service), new(changes.Finder), new(alerts.Service), new(alertmanager.SilenceAPI), new(slo.API),
		new(rules.API), new(rules.Backfills), rules.Ruler{},
	})
	routes = append(routes, api.Declare(api.SectionStatus, "", []api.Route{
		{Methods: []string{"GET"}, Path: "/api/v1/x", Role: auth.Read},
		{Methods: []string{"GET"}, Path: "/api/v1/panic", Role: auth.Read},
		{Methods: []string{"POST"}, Path: "/api/v1/admin/x", Role: auth.Admin, Group: "admin"},
	})...)

	for i := range routes {
		r := &routes[i]
		r.AnyMethod = true
		if f.remoteWrite == nil { // The route table keeps the Data handlers, because the audit log depends on them.
			continue
		}

		r.Data = nil
		r.Handler = f.other
		if isRemoteWritePath(r.Path) {
			r.Handler = f.remoteWrite
		}
	}
	return routes
}

func isRemoteWritePath(path string) bool {
	return slices.Contains([]string{"/api/v1/write", "/api/v1/push", "/api/v1/receive"}, path)
}

// newWithStubs is New with a stubFeature.
func newWithStubs(o *Options) (*Server, error) {
	var withStubs Options
	if o != nil {
		withStubs = *o
	}
	withStubs.Features = []Feature{&stubFeature{}}
	return New(&withStubs)
}

// mountStubs mounts the handlers of a server from newWithStubs.
func (s *Server) mountStubs(remoteWrite, other fasthttp.RequestHandler) {
	*s.o.Features[0].(*stubFeature) = stubFeature{remoteWrite, other}
	if err := s.MountFeatures(nil); err != nil {
		panic(err)
	}
}

// writeStubs is the part of a stubFeature that is mounted while the storage opens.
type writeStubs struct{}

func (writeStubs) Routes() []api.Route {
	all := (&stubFeature{respondOK, respondOK}).Routes()
	return slices.DeleteFunc(all, func(r api.Route) bool { return r.Role != auth.Write })
}

func respondOK(*fasthttp.RequestCtx) {}

// fakeAPI responds with 200 to instant and live queries, and with 404 to other requests.
func fakeAPI(rc *fasthttp.RequestCtx) {
	switch string(rc.Path()) {
	case "/api/v1/query", "/api/v1/live":
	case "/api/v1/panic":
		panic("x")
	default:
		notFound(rc)
	}
}
