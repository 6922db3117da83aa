package server

import (
	"context"
	"net"
	"runtime/debug"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/reqtrace"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/socket"
	"github.com/strandline-db/strandline/server/quota"
)

// This file is the path of a request. Each stage is implemented in the file that its comment names. The stages do
// not call back into this file.

// received is called with the headers of a request, before handle. It normalizes the target, and removes a body that
// must not be read: fasthttp would otherwise request it with 100 Continue, or wait for its first bytes.
func (s *Server) received(h *fasthttp.RequestHeader) fasthttp.RequestConfig {
	defer func() {
		if p := recover(); p != nil { // fasthttp does not recover, so the process would exit.
			s.logPanic(context.Background(), "", p)
			skipBody(h)
		}
	}()
	s.longHeads.restore(h)
	s.normalizeTarget(h)

	switch n := h.ContentLength(); {
	case n == lengthMissing && sendsBody(h):
		h.Set(headerNoLength, "true")
	case (n > 0 || n == lengthChunked) && !s.acceptsBody(h, n):
		skipBody(h)
	}
	return fasthttp.RequestConfig{}
}

// acceptsBody reports whether a request will pass the stages that precede its body of n bytes. n can also be
// lengthChunked.
func (s *Server) acceptsBody(h *fasthttp.RequestHeader, n int) bool {
	u := fasthttp.AcquireURI()
	defer fasthttp.ReleaseURI(u)
	if err := u.Parse(h.Host(), h.RequestURI()); err != nil {
		return false
	}
	r := s.findRoute(string(h.Method()), u).Route

	// The connection is not known here. If it is not in-process, handle checks the host again and does not read the body.
	id, why := s.authorize(h, nil, true, r)
	if a := s.auth.Load(); why != nil && a != nil && a.AcceptsCertificates() && credentials(h, r) == "" {
		why = nil // Likewise, handle checks the client certificate.
	}
	return why == nil && r.Role != routing.Public && n <= s.o.MaxBody && s.quotas.Over(id.Caller(), countsAsRead(r)) == ""
}

// handle finds the route of a request, serves it, and completes the response.
func (s *Server) handle(rc *fasthttp.RequestCtx) {
	defer releaseLongHead(rc)

	path := string(rc.Path())
	m := s.findRoute(string(rc.Method()), rc.URI())
	requestID := reqtrace.Identify(rc)
	defer s.o.Tracer.Start(rc, m.Group)()
	defer func() {
		if p := recover(); p != nil {
			s.logPanic(rc, path, p)
			rc.Response.Reset()
			httpjson.Error(rc, fasthttp.StatusInternalServerError, "internal", "internal error")
		}
		s.finish(rc, m.Route, requestID)
	}()

	if !s.conns.begin(rc.Conn(), m.Role == auth.Write) && m.Group != groupHealth {
		s.conns.report("rejected", rc.Conn())
		retryLater(rc, "connection limit reached and all connections are busy; retry later or raise max-connections")
		linger(rc)
		return
	}
	if s.redirectPrefix(rc, path, m.Route) || s.handleCORS(rc, m.Route) {
		return
	}
	s.serve(rc, path, m)
}

// authorize runs stages 1 to 4, which need only the request headers. It does not write a response. c is the
// connection of the request, or nil if that is not known.
func (s *Server) authorize(h *fasthttp.RequestHeader, c net.Conn, inProcess bool, r *routing.Route) (auth.Identity, *rejection) {
	// 1. Host (host.go) and origin (origin.go).
	if why := s.checkHost(h, r, inProcess); why != nil {
		return auth.Identity{}, why
	}
	if why := s.checkOriginHeader(h, r); why != nil || r.Role == routing.Public {
		return auth.Identity{}, why
	}

	// 2. Identity (identity.go, team.go).
	id, err := s.identify(h, c, r)
	if err == nil {
		id, err = s.chooseTeam(h, r, id)
	}

	// 3. Role (identity.go).
	if why := checkRole(id, err, r.Role); why != nil {
		if r.Group == groupWrite {
			retryKnownSender(why, err)
		}
		return id, why
	}

	// 4. The scope of the credentials (scope.go).
	return id, checkScoped(id.Scope, r, id)
}

// serve runs all stages. A stage that fails responds, and ends the request.
func (s *Server) serve(rc *fasthttp.RequestCtx, path string, m routing.Match) {
	r := m.Route
	id, why := s.authorize(&rc.Request.Header, rc.Conn(), isInProcess(rc.Conn()), r)
	if r.Role == auth.Write {
		rc.SetUserValue(credentialKey{}, id.Name)
	}
	if why != nil && why.code == fasthttp.StatusUnauthorized && s.mounted.Load() == nil {
		s.respondStarting(rc) // Sessions are unknown until the storage is open.
		return
	}
	if why != nil {
		s.reject(rc, path, why)
		return
	}
	if r.Group == groupLive {
		rc.QueryArgs().Del(paramTeam) // It has been applied, and the handlers reject unknown parameters.
	}
	s.replaceTeamName(rc)
	if s.audited(r) { // before the action, which may never finish
		s.audit(rc, "admin", id, "method", string(rc.Method()), "path", path)
	}

	// 5. The client's quota (package quota).
	caller := id.Caller()
	s.quotas.Attach(rc, caller)
	chargeClient, exceeded := s.quotas.Begin(caller, countsAsRead(r))
	if exceeded != "" {
		quota.Pause(rc)
		rejectOverQuota(rc, r, exceeded)
		return
	}
	defer func() { chargeClient(quota.StoredBy(rc)) }()
	rc.SetUserValue(auth.IdentityKey{}, id)

	// 6. Body (body.go). Its parameters can narrow the scope (scope.go, metadataowner.go).
	bodyBytes, err := s.readBody(rc, r)
	defer s.releaseBody(rc, bodyBytes)
	if err != nil {
		s.rejectUnreadable(rc, err)
		return
	}
	if why := s.attachScope(rc, r, id); why != nil {
		s.reject(rc, path, why)
		return
	}
	s.attachMetadataClient(rc, r, id)

	// 7. Budget (tenants.go for writes, reads.go for others), 8. first tenant (firsttenant.go), and 9. handler (mount.go).
	dispatch := func() { s.dispatch(rc, m) }
	switch {
	case r.Role == auth.Write:
		s.withinWriteLimits(rc, r, func() {
			if s.admitFirstTenant(rc, path, r) && s.awaitHandler(rc, path, m) {
				dispatch()
			}
		})
	case !s.awaitHandler(rc, path, m):
	case r.Role == routing.Public:
		dispatch()
	default:
		s.withinReadBudget(rc, r, func() {
			if s.admitFirstTenant(rc, path, r) {
				dispatch()
			}
		})
	}
	s.auditOutcome(rc, path, r, id)
}

// countsAsRead reports whether a request counts toward the client's limit on concurrent reads. Live queries have
// their own limit.
func countsAsRead(r *routing.Route) bool { return r.Role == auth.Read && r.Group != groupLive }

// finish completes every response, whichever stage has written it.
func (s *Server) finish(rc *fasthttp.RequestCtx, r *routing.Route, requestID string) {
	s.recordWrite(rc, r)
	s.logRejectedWrite(rc, r)
	if r.Finish != nil {
		r.Finish(rc)
	}
	rc.Response.Header.Set(reqtrace.HeaderRequest, requestID)
	if rc.Response.StatusCode() == fasthttp.StatusServiceUnavailable && (s.o.Degraded != nil && s.o.Degraded() || s.checkPrimary() != nil) {
		rc.SetConnectionClose() // The retry needs a new connection to reach another server.
	}
	s.conns.end(rc.Conn())
	dropBuffers(rc, r.Role == auth.Write && r.HasRawBody())
	s.metrics.observe(r.Group, rc.Response.StatusCode(), time.Since(rc.Time()))
}

// logPanic logs the value of a recovered panic. It must be called by the deferred function.
func (s *Server) logPanic(ctx context.Context, path string, p any) {
	s.o.Logger.ErrorContext(ctx, "handler panicked", "path", path, "panic", p, "stack", string(debug.Stack()))
}

// handleHeaderError responds to a request whose headers could not be read. It sends nothing on a connection that has
// been silent: clients keep spare connections, and would mistake that for the response to their next request.
func (s *Server) handleHeaderError(rc *fasthttp.RequestCtx, err error) {
	defer releaseLongHead(rc)

	c, ours := socket.Bottom(rc.Conn()).(*conn)
	if netErr, ok := err.(net.Error); ok && ours && netErr.Timeout() { // After partial headers, the error is wrapped.
		c.mute.Store(true)
		return
	}
	rc.Response.Header.Set(reqtrace.HeaderRequest, reqtrace.Identify(rc))
	s.rejectUnreadable(rc, err)
	dropBuffers(rc, false)
}
