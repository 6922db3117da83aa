package routingtest

import (
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Feature declares routes, as a server.Feature does.
type Feature interface {
	Routes() []routing.Route
}

// Responder serves a request with the Data handler of a route. api.API implements it.
type Responder interface {
	Respond(*fasthttp.RequestCtx, *routing.Route)
}

// Serve passes a request to its handler, and reports whether one of the features declares its path. If the route has a
// Data handler, the first feature must be a Responder.
func Serve(rc *fasthttp.RequestCtx, features ...Feature) bool {
	var routes []routing.Route
	for _, f := range features {
		routes = append(routes, f.Routes()...)
	}

	m := routing.NewTable(routes).FindURI(string(rc.Method()), rc.URI())
	if m.Route == nil {
		return false
	}

	rc.SetUserValue(scope.Key{}, scope.Of(rc)) // unrestricted, unless the test has set a scope
	m.Serve(rc, func(rc *fasthttp.RequestCtx) {
		switch {
		case m.Data != nil:
			features[0].(Responder).Respond(rc, m.Route)
		case m.Handler != nil:
			m.Handler(rc)
		default:
			rc.NotFound()
		}
	})
	if m.Finish != nil {
		m.Finish(rc)
	}
	return true
}
