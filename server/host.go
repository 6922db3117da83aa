package server

import (
	"net"
	"net/netip"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
)

// headerPage is on each request of the page's scripts.
const headerPage = "X-Requested-With"

// addressed reports whether the request asks for this server by a name that it goes by. A page
// elsewhere may have its own name point here (DNS rebinding): a browser then takes this
// server for the page's own, and the header Host alone tells. It can't be an address,
// since a page's is a name.
func (s *Server) addressed(h *fasthttp.RequestHeader, r route) bool {
	hosts := *s.hosts.Load()
	return len(hosts) == 0 || r.name == routeHealth || answersTo(hosts, string(h.Host()))
}

// answersTo compares without the port, which a proxy may change.
func answersTo(hosts []string, host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil || host == "localhost" {
		return true
	}
	for _, h := range hosts {
		if strings.EqualFold(h, host) {
			return true
		}
	}
	return false
}

// own reports whether an origin, as the header of that name has it, is this server's. A proxy that
// does not pass on the header Host hides it, unless ExternalURL tells.
func (s *Server) own(origin []byte, h *fasthttp.RequestHeader) bool {
	u := s.o.ExternalURL
	return auth.OwnOrigin(string(origin), string(h.Host())) || u != nil && string(origin) == auth.CanonicalOrigin(u)
}

// passesCSRF reports whether the request passes the cross-site request forgery check: a request that
// can change state must not come from another origin. The check also applies without authentication,
// because a browser can reach a server on loopback. Browsers protect the responses of reads with CORS,
// and live queries have their own list of allowed origins.
func (s *Server) passesCSRF(h *fasthttp.RequestHeader, r route) bool {
	origin := h.Peek("Origin")
	protected := r.role == auth.Admin || r.role == auth.Editor || r.role == auth.Write || r.name == routeOther // unknown paths too, for the audit log
	return len(origin) == 0 || !protected || h.IsGet() || h.IsHead() || h.IsOptions() || s.own(origin, h)
}

// ownPage reports whether a page of this very server asks. That a session's cookie came tells
// little: pages from the host's other ports bring it too, and live-origins may let others ask.
// Where a browser names neither origin nor site, the page's own header tells: it lets no other
// site set one.
func (s *Server) ownPage(h *fasthttp.RequestHeader) bool {
	if origin := h.Peek("Origin"); len(origin) > 0 {
		return s.own(origin, h)
	}
	if site := h.Peek("Sec-Fetch-Site"); len(site) > 0 {
		return string(site) == "same-origin"
	}
	return len(h.Peek(headerPage)) > 0
}
