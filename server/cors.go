package server

import (
	"regexp"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing"
)

// Origins are the CORS origins whose pages may read responses.
type Origins struct {
	// Read matches the origins that may use read-only endpoints. Nil allows none.
	Read *regexp.Regexp
	// Live lists the origins that may open live queries, in the format of package server/live.
	Live []string
}

// SetOrigins replaces the allowed origins for subsequent requests. It is safe for concurrent use.
func (s *Server) SetOrigins(o Origins) { s.origins.Store(&o) }

// handleCORS sets the headers that let a page of an allowed origin read the response. It returns true if it has
// responded to a preflight request, which has no credentials.
func (s *Server) handleCORS(ctx *fasthttp.RequestCtx, r *routing.Route) bool {
	o := s.origins.Load()
	if o == nil || o.Read == nil && len(o.Live) == 0 {
		return false
	}
	h := &ctx.Response.Header
	h.Add("Vary", "Origin")
	origin := string(ctx.Request.Header.Peek("Origin"))
	if origin == "" || !o.allow(origin, r) {
		return false
	}
	// The page of another site must not read with the certificate of its visitor.
	usesCertificate := isPlainRead(r) && credentials(&ctx.Request.Header, r) == "" && clientCertificate(ctx.Conn()) != nil
	if usesCertificate && !ctx.IsOptions() {
		return false
	}
	h.Set("Access-Control-Allow-Origin", origin)
	h.Set("Access-Control-Allow-Headers", "Accept, Authorization, Content-Type, Last-Event-ID, Origin, Traceparent, Tracestate, X-Request-Id, "+
		headerOrgID+", "+headerThanosTenant+", "+headerLabelPolicy+", "+headerTeam)
	h.Set("Access-Control-Allow-Methods", "GET, POST, OPTIONS")
	h.Set("Access-Control-Expose-Headers", "Date, Retry-After, X-Request-Id")
	if ctx.IsOptions() {
		ctx.SetStatusCode(fasthttp.StatusNoContent)
		return true
	}
	return false
}

func (o *Origins) allow(origin string, r *routing.Route) bool {
	if r.Group == groupLive && (slices.Contains(o.Live, "*") || slices.Contains(o.Live, origin)) {
		return true
	}
	return o.Read != nil && o.Read.MatchString(origin)
}
