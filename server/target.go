package server

import (
	"bytes"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/routing"
)

// normalizeTarget rewrites the host and the path of a request, so that all stages see the same ones.
func (s *Server) normalizeTarget(h *fasthttp.RequestHeader) {
	removeAuthority(h)
	s.stripPrefix(h)
	s.stripPrometheus(h)
}

// stripPrefix removes the path of ExternalURL from a request that a proxy has forwarded unchanged. It keeps a path
// that has a route, because the proxy has then removed the prefix already.
func (s *Server) stripPrefix(h *fasthttp.RequestHeader) {
	rest, found := bytes.CutPrefix(h.RequestURI(), []byte(s.pathPrefix))
	if s.pathPrefix == "" || !found || !bytes.HasPrefix(rest, []byte("/")) {
		return
	}
	path, _, _ := strings.Cut(string(h.RequestURI()), "?")
	if s.table.Find(string(h.Method()), path).Route == nil && unlistedRoute(path).Group == groupOther {
		h.SetRequestURI("/" + string(bytes.TrimLeft(rest, "/")))
	}
}

// redirectPrefix adds a trailing slash to a request for the path of ExternalURL, and returns true if it has done so.
// The web UI refers to its files by relative URLs.
func (s *Server) redirectPrefix(rc *fasthttp.RequestCtx, path string, r *routing.Route) bool {
	if r.Group != groupOther || s.pathPrefix == "" || path != s.pathPrefix {
		return false
	}
	rc.Response.Header.Set("Location", path+"/")
	rc.SetStatusCode(fasthttp.StatusFound)
	return true
}

// stripPrometheus removes the prefix below which Mimir and VictoriaMetrics serve the Prometheus API.
func (s *Server) stripPrometheus(h *fasthttp.RequestHeader) {
	rest, found := bytes.CutPrefix(h.RequestURI(), []byte("/prometheus"))
	if !found {
		return
	}
	path, _, _ := strings.Cut(string(rest), "?")
	if (strings.HasPrefix(path, api.Prefix) || strings.HasPrefix(path, api.RulerPrefix) || path == "/federate") && s.table.Find(string(h.Method()), path).Route != nil {
		h.SetRequestURI(string(rest))
		h.Set(api.HeaderPrometheusPrefix, "true")
	}
}

// removeAuthority reduces the target of a request to its path and query, so that h.Host alone determines the host.
// Otherwise, the author of a link could choose it: fasthttp treats "//evil.example/api/v1/write?x=://" as a request
// to evil.example.
//
// The host of an absolute target replaces the Host header, as RFC 9112, section 3.2.2 requires. A link cannot exploit
// that, because browsers send this form only to proxies, and with the same host in both places. fasthttp applies
// the rule only to the heads that it reads itself, which excludes long heads.
func removeAuthority(h *fasthttp.RequestHeader) {
	target := h.RequestURI()
	if target[0] == '/' && !bytes.HasPrefix(target, []byte("//")) {
		return
	}

	path := string(target)
	if _, rest, hasScheme := strings.Cut(path, "://"); hasScheme && path[0] != '/' {
		end := strings.IndexAny(rest, "/?#")
		if end < 0 {
			end = len(rest)
		}
		h.SetHost(rest[:end])
		path = rest[end:]
	}

	h.SetRequestURI("/" + strings.TrimLeft(path, "/"))
}
