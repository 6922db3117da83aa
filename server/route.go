package server

import (
	"cmp"
	"context"
	"runtime/debug"
	"strings"
	"time"

	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/pprofhandler"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/influxhttp"
	"github.com/strandline-db/strandline/server/internal/otlphttp"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/server/tracing"
	"github.com/strandline-db/strandline/server/web"
)

// route is the part of an api.Route that the server needs for a request.
type route struct {
	name    string      // see api.Route.Group
	role    auth.Role   // empty if no credentials are required
	service api.Service // empty if the path is not in the route table

	admission api.Admission
	rawBody   bool // see api.Route.HasRawBody
	scoped    bool // see api.Route.Scoped
}

// Values of route.name that the server treats specially.
const (
	routeLive   = "live"   // responses continue until the client disconnects
	routeHealth = "health" // exempt from the Host check
	routePage   = "page"
	routeOther  = "other" // not in the route table
)

// routeOfURI is routeOf for a request with its parameters. An InfluxQL statement has the same route
// with GET as with POST.
func (s *Server) routeOfURI(method string, u *fasthttp.URI) route {
	if influxhttp.IsGetQuery(method, u) {
		method = fasthttp.MethodPost
	}
	return s.routeOf(method, string(u.Path()))
}

// routeOf looks a request up in the route table, api.Routes.
func (s *Server) routeOf(method, path string) route {
	switch r := s.router.Find(method, path); {
	case r != nil && r.Role == api.Public:
		return route{name: r.Group, service: r.Service}
	case r != nil:
		return route{r.Group, cmp.Or(r.Role, auth.Admin), r.Service, r.Admission, r.HasRawBody(), r.Scoped} // a row without a role is not public
	case web.IsView(path), s.o.ListedRoutesOnly && web.IsGrafanaLink(path): // an embedder's handler below /d/ must not become public
		return route{name: routePage, service: api.ServiceUI}
	case s.o.ListedRoutesOnly:
		return route{name: routeOther}
	}
	r := unlistedRoute(path)
	r.admission = api.QueuedByHandler // it may call the query engine without the request's context
	return r
}

// unlistedRoute returns the role for a path that an embedder's handler adds. See Server.Mount.
func unlistedRoute(path string) route {
	switch {
	case strings.HasPrefix(path, "/api/v1/otlp/"), strings.HasPrefix(path, "/api/v1/import/"):
		return route{name: "write", role: auth.Write}
	case strings.HasPrefix(path, "/api/v1/admin/"):
		return route{name: "admin", role: auth.Admin}
	case strings.HasPrefix(path, api.Prefix):
		return route{name: "api", role: auth.Read}
	}
	return route{name: routeOther, role: auth.Admin}
}

// needsMount reports whether a request for path cannot be served until the handlers are mounted.
func (r route) needsMount(path string) bool {
	builtIn := r.service == api.ServiceServer || r.service == api.ServiceUI
	return r.name != routeOther && !builtIn || isReadyPath(path) || path == pathSession || path == pathLogin
}

// reads reports whether data is asked for, for a while.
func (r route) reads() bool { return r.role == auth.Read && r.name != routeLive }

func (s *Server) handle(ctx *fasthttp.RequestCtx) {
	path := string(ctx.Path())
	r := s.routeOfURI(string(ctx.Method()), ctx.URI())
	request := tracing.Identify(ctx)
	defer s.o.Tracer.Start(ctx, r.name)()
	defer func() {
		if p := recover(); p != nil {
			s.logPanic(ctx, path, p)
			ctx.Response.Reset()
			httpjson.Error(ctx, 500, "internal", "internal error")
		}
		s.logRejectedWrite(ctx, r)
		if r.service == api.ServiceOTLP || strings.HasPrefix(path, "/api/v1/otlp/") {
			otlphttp.ConvertError(ctx)
		} else if r.role == auth.Write && influxhttp.IsPath(path) {
			influxhttp.Finish(ctx)
		}
		ctx.Response.Header.Set(tracing.HeaderRequest, request)
		if ctx.Response.StatusCode() == fasthttp.StatusServiceUnavailable && s.o.Degraded != nil && s.o.Degraded() {
			ctx.SetConnectionClose() // a load balancer keeps this node, so the retry needs a new connection to reach another
		}
		s.conns.end(ctx.Conn())
		dropBuffers(ctx, r)
		s.metrics.observe(r.name, ctx.Response.StatusCode(), time.Since(ctx.Time()))
	}()
	if !s.conns.begin(ctx.Conn(), r.role == auth.Write) && r.name != routeHealth {
		s.conns.report("rejected", ctx.Conn())
		again(ctx, "connection limit reached and all connections are busy; retry later or raise max-connections")
		linger(ctx)
		return
	}
	if r.name == routeOther && s.below != "" && path == s.below { // the page's files are named from its folder
		ctx.Response.Header.Set("Location", path+"/")
		ctx.SetStatusCode(fasthttp.StatusFound)
		return
	}
	if s.crossOrigin(ctx, r) {
		return
	}
	id, why := s.authorize(&ctx.Request.Header, ctx.Conn(), r)
	if why != nil && why.code == fasthttp.StatusUnauthorized && s.mounted.Load() == nil {
		s.starting(ctx) // the storage will tell who has signed in
		return
	}
	if why != nil {
		s.refuse(ctx, path, why)
		return
	}
	if r.name == routeLive {
		ctx.QueryArgs().Del(paramTeam) // It has been applied, and the handlers reject unknown parameters.
	}
	if s.audited(r) { // before the action, which may never finish
		s.audit(ctx, "admin", id, "method", string(ctx.Method()), "path", path)
	}
	s.serve(ctx, path, r, id)
}

// logPanic logs the value of a recovered panic. It must be called by the deferred function.
func (s *Server) logPanic(ctx context.Context, path string, p any) {
	s.o.Logger.ErrorContext(ctx, "handler panicked", "path", path, "panic", p, "stack", string(debug.Stack()))
}

// serve answers a request that is permitted, within the limits of who sent it.
func (s *Server) serve(ctx *fasthttp.RequestCtx, path string, r route, id auth.Identity) {
	s.quotas.Attach(ctx, id.Caller())
	done, over := s.quotas.Begin(id.Caller(), r.reads())
	if over != "" {
		quota.Pause(ctx)
		exceeded(ctx, r, over)
		return
	}
	defer func() { done(quota.StoredBy(ctx)) }()
	ctx.SetUserValue(auth.IdentityKey{}, id)
	held, err := s.receive(ctx, r)
	defer s.release(ctx, held)
	if err != nil {
		s.unread(ctx, err)
		return
	}
	if why := s.attachScope(ctx, r, id); why != nil {
		s.refuse(ctx, path, why)
		return
	}
	if r.role == auth.Write {
		end, over := quota.Turn(ctx)
		if over != "" {
			exceeded(ctx, r, over)
			return
		}
		defer end()
		charge, ok := s.admitTenant(ctx)
		if !ok {
			return
		}
		defer func() { charge(quota.StoredBy(ctx)) }()
	}
	switch {
	case s.mounted.Load() == nil && r.needsMount(path) && s.unmounted(ctx, path, r):
	case r.role == auth.Write || r.role == "":
		s.dispatch(ctx, path, r)
	default:
		s.serveRead(ctx, path, r)
	}
	s.auditOutcome(ctx, path, r, id)
}

// Access returns a function that reports whether the client of a live query request is still
// authorized under the current access rules. The function may outlive the request and is safe for
// concurrent use.
func (s *Server) Access(ctx *fasthttp.RequestCtx) func() bool {
	id := auth.Of(ctx)
	return func() bool {
		a, k := s.auth.Load(), s.sessions.Load()
		return a == nil || a.Holds(id, auth.Read) && (k == nil || k.Holds(id))
	}
}

// dispatch calls the handler of an authorized request.
func (s *Server) dispatch(ctx *fasthttp.RequestCtx, path string, r route) {
	isGet := ctx.IsGet() || ctx.IsHead()
	h := s.mounted.Load()
	switch {
	case r.service == "" && s.o.ListedRoutesOnly:
		notFound(ctx)
	case path == "/-/healthy" && isGet:
		ctx.SetBodyString("healthy\n")
	case path == "/health" && isGet:
		influxhttp.Health(ctx)
	case path == "/ping" && isGet:
		influxhttp.Ping(ctx)
	case path == "/metrics" && isGet && s.o.Metrics != nil:
		s.o.Metrics(ctx)
	case strings.HasPrefix(path, "/debug/pprof/") && isGet:
		if path == "/debug/pprof/" { // whose list is under any name but this
			ctx.URI().SetPath(path + "index")
		}
		pprofhandler.PprofHandler(ctx)
	case isReadyPath(path) && isGet && h != nil:
		s.readiness(ctx, path)
	case path == pathReload && s.o.Reload != nil, path == pathQuit && s.o.Quit != nil:
		s.lifecycle(ctx, path)
	case h == nil && r.needsMount(path):
		s.starting(ctx)
	case path == pathSession:
		s.session(ctx)
	case path == pathLogin && isGet:
		s.login(ctx)
	case h != nil && h.handle(ctx, r):
	case isGet && s.page.Handle(ctx):
	default:
		notFound(ctx)
	}
}

func notFound(ctx *fasthttp.RequestCtx) {
	httpjson.Error(ctx, fasthttp.StatusNotFound, "not_found", "no such path")
}

// pathInfluxReady is the readiness check of InfluxDB 2.
const pathInfluxReady = "/ready"

func isReadyPath(path string) bool { return path == "/-/ready" || path == pathInfluxReady }

// readiness responds to a readiness check of a mounted server.
func (s *Server) readiness(ctx *fasthttp.RequestCtx, path string) {
	switch err := s.ready(); {
	case err != nil && ctx.QueryArgs().GetBool("degraded") && s.o.Degraded != nil && s.o.Degraded():
		ctx.SetBodyString("degraded: " + err.Error() + "\n")
	case err != nil:
		again(ctx, "not ready: "+err.Error())
	case path == pathInfluxReady:
		influxhttp.Ready(ctx)
	default:
		ctx.SetBodyString("ready\n")
	}
}

func (s *Server) ready() error {
	if s.o.Ready == nil {
		return nil
	}
	return s.o.Ready()
}

// starting answers a request that needs the storage before there is one.
func (s *Server) starting(ctx *fasthttp.RequestCtx) {
	httpjson.Error(ctx, 503, "unavailable", "not ready: "+s.waits())
	ctx.Response.Header.Set("Retry-After", "1")
	if hasBody(ctx) {
		linger(ctx)
	}
}

// waits says why the server is not mounted.
func (s *Server) waits() string {
	if s.o.Waits != nil {
		if why := s.o.Waits(); why != "" {
			return "starting; " + why
		}
	}
	return "starting or stopping"
}
