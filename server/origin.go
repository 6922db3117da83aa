package server

import (
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
)

// headerPage is set on every request from the scripts of the web UI.
const headerPage = "X-Requested-With"

// checkOriginHeader returns a rejection if a page on another site may have caused a change.
func (s *Server) checkOriginHeader(h *fasthttp.RequestHeader, r *routing.Route) *rejection {
	if s.passesCSRF(h, r) {
		return nil
	}
	return &rejection{code: fasthttp.StatusForbidden, kind: "forbidden",
		text: "cross-origin requests are not allowed; behind a proxy, forward the Host header"}
}

// isOwnOrigin reports whether the value of an Origin header is this server's. Behind a proxy that does not forward
// the Host header, that requires ExternalURL.
func (s *Server) isOwnOrigin(origin []byte, h *fasthttp.RequestHeader) bool {
	u := s.o.ExternalURL
	return auth.OwnOrigin(string(origin), string(h.Host())) || u != nil && string(origin) == auth.CanonicalOrigin(u)
}

// passesCSRF reports whether the request passes the cross-site request forgery check: a request that
// can change state must not come from another origin. The check also applies without authentication,
// because a browser can reach a server on loopback. Browsers protect the responses of reads with CORS,
// and live queries have their own list of allowed origins.
func (s *Server) passesCSRF(h *fasthttp.RequestHeader, r *routing.Route) bool {
	origin := h.Peek("Origin")
	protected := r.Role == auth.Admin || r.Role == auth.Editor || r.Role == auth.Write || r.Group == groupOther // unknown paths too, for the audit log
	return len(origin) == 0 || !protected || h.IsGet() || h.IsHead() || h.IsOptions() || s.isOwnOrigin(origin, h)
}

// isFromWebUI reports whether this server's web UI has sent the request. The session cookie does not prove that,
// because browsers also send it for pages on other ports of the host. If the browser sends neither Origin nor
// Sec-Fetch-Site, headerPage decides: another site cannot set a custom header without CORS.
func (s *Server) isFromWebUI(h *fasthttp.RequestHeader) bool {
	if origin := h.Peek("Origin"); len(origin) > 0 {
		return s.isOwnOrigin(origin, h)
	}
	if site := h.Peek("Sec-Fetch-Site"); len(site) > 0 {
		return string(site) == "same-origin"
	}
	return len(h.Peek(headerPage)) > 0
}
