package server

import (
	"bytes"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
)

// strip takes the path of ExternalURL off a request that a proxy has passed on as it was. Paths that
// are the server's own stay: another proxy has taken it off already.
func (s *Server) strip(h *fasthttp.RequestHeader) {
	rest, found := bytes.CutPrefix(h.RequestURI(), []byte(s.below))
	if s.below == "" || !found || !bytes.HasPrefix(rest, []byte("/")) {
		return
	}
	path, _, _ := bytes.Cut(h.RequestURI(), []byte("?"))
	if s.routeOf(string(h.Method()), string(path)).name == routeOther {
		h.SetRequestURI("/" + string(bytes.TrimLeft(rest, "/")))
	}
}

// stripPrometheus removes the prefix below which Mimir and VictoriaMetrics serve the Prometheus API.
func (s *Server) stripPrometheus(h *fasthttp.RequestHeader) {
	rest, found := bytes.CutPrefix(h.RequestURI(), []byte("/prometheus"))
	if !found {
		return
	}
	path, _, _ := strings.Cut(string(rest), "?")
	if (strings.HasPrefix(path, api.Prefix) || strings.HasPrefix(path, api.RulerPrefix) || path == "/federate") && s.router.Find(string(h.Method()), path) != nil {
		h.SetRequestURI(string(rest))
		h.Set(api.HeaderPrometheusPrefix, "true")
	}
}

// settle rewrites a request's head so that it names one host and one path for all that ask
// it later, by ctx.Host() and ctx.Path() too: the host is that of the header Host. fasthttp
// also looks for one in the request line, where the author of a link can put any:
// "//evil.example/api/v1/write?x=://" would be a request to evil.example.
func settle(h *fasthttp.RequestHeader) {
	target := h.RequestURI()
	if target[0] == '/' && !bytes.HasPrefix(target, []byte("//")) {
		return
	}
	path := string(target)
	if scheme, rest, full := strings.Cut(path, "://"); full && path[0] != '/' { // as proxies are asked
		end := strings.IndexAny(rest, "/?#")
		if end < 0 {
			end = len(rest)
		}
		if !auth.OwnOrigin(scheme+"://"+rest[:end], string(h.Host())) {
			h.SetHost("") // two hosts: it is asked by neither name
		}
		path = rest[end:]
	}
	h.SetRequestURI("/" + strings.TrimLeft(path, "/"))
}
