package server

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"net"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/influxhttp"
)

// refusal is why a request is not served, and the answer to it.
type refusal struct {
	code       int
	kind, text string
	name       string // of the caller, if it is known
}

// authorize identifies the caller and decides from the request headers whether the request is allowed.
// It does not write a response. c is the connection of the request, or nil if that is not known.
func (s *Server) authorize(h *fasthttp.RequestHeader, c net.Conn, r route) (id auth.Identity, why *refusal) {
	if !s.addressed(h, r) {
		return id, &refusal{code: fasthttp.StatusMisdirectedRequest, kind: "forbidden",
			text: "host name is not allowed; add it to the hosts setting if this server should be reachable by that name"}
	}
	if !s.passesCSRF(h, r) {
		return id, &refusal{code: fasthttp.StatusForbidden, kind: "forbidden",
			text: "cross-origin requests are not allowed; behind a proxy, forward the Host header"}
	}
	if r.role == "" {
		return id, nil
	}
	id, err := s.identify(h, c, r)
	if err == nil {
		id, err = s.chooseTeam(h, r, id)
	}
	return id, cmp.Or(deny(id, err, r.role), denyScope(id.Scope, r, id))
}

// identify returns the caller by its session, its credentials or its client certificate, in this order.
func (s *Server) identify(h *fasthttp.RequestHeader, c net.Conn, r route) (auth.Identity, error) {
	a := s.auth.Load()
	if a == nil {
		return auth.Identity{Role: auth.Admin}, nil
	}
	if id, err := s.signedIn(a, h); err == nil {
		return id, nil
	}
	header := credentials(h, r)
	// A browser also presents its certificate for the requests of other sites.
	if origin := h.Peek("Origin"); header == "" && a.AcceptsCertificates() && (len(origin) == 0 || s.own(origin, h)) {
		if c, ok := c.(*secured); ok {
			if chains := c.ConnectionState().VerifiedChains; len(chains) > 0 {
				return a.IdentifyCertificate(chains[0][0])
			}
		}
	}
	return a.Identify(header)
}

// deny tells why who was recognised, or was not, may not do what needs a role; nil: they may.
func deny(id auth.Identity, err error, need auth.Role) *refusal {
	switch {
	case errors.Is(err, auth.ErrGuessed), errors.Is(err, auth.ErrUnavailable): // a writer drops for ever what is answered 4xx
		return &refusal{code: fasthttp.StatusServiceUnavailable, kind: "unavailable", text: err.Error()}
	case errors.Is(err, auth.ErrNoMapping), errors.Is(err, auth.ErrNotMember):
		return &refusal{code: fasthttp.StatusForbidden, kind: "forbidden", text: err.Error(), name: id.Name}
	case err != nil:
		return &refusal{code: fasthttp.StatusUnauthorized, kind: "unauthorized", text: err.Error(), name: id.Name}
	case !id.Role.Allows(need):
		return &refusal{code: fasthttp.StatusForbidden, kind: "forbidden", text: "this request needs the role " + string(need), name: id.Name}
	}
	return nil
}

// credentials returns the Authorization header. If there is none, it returns the equivalent of the
// credentials in the parameters of an InfluxDB request or in the subprotocols of a WebSocket.
func credentials(h *fasthttp.RequestHeader, r route) string {
	shown := h.Peek("Authorization")
	if len(shown) == 0 && r.role == auth.Write {
		return influxCredentials(h)
	}
	if len(shown) > 0 || r.name != routeLive || !strings.EqualFold(string(h.Peek("Upgrade")), "websocket") {
		return string(shown)
	}
	var protocols []string
	for _, p := range h.PeekAll("Sec-WebSocket-Protocol") {
		protocols = append(protocols, string(p))
	}
	return auth.Authorization(protocols)
}

// influxCredentials converts the parameters u and p of an InfluxDB path to an Authorization header.
// Without a user name, p is a token.
func influxCredentials(h *fasthttp.RequestHeader) string {
	path, query, _ := bytes.Cut(h.RequestURI(), []byte("?"))
	if !influxhttp.IsPath(string(path)) {
		return ""
	}
	var args fasthttp.Args
	args.ParseBytes(query)
	user, password := string(args.Peek("u")), string(args.Peek("p"))
	switch {
	case user != "":
		return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
	case password != "":
		return "Bearer " + password
	}
	return ""
}

// refuse answers a request that may not be served, and tells the audit log.
func (s *Server) refuse(ctx *fasthttp.RequestCtx, path string, why *refusal) {
	h := &ctx.Request.Header
	s.auditDenial(ctx, path, why)
	httpjson.Error(ctx, why.code, why.kind, why.text)
	switch {
	case why.code == fasthttp.StatusUnauthorized && !fromScript(h):
		ctx.Response.Header.Set("WWW-Authenticate", `Basic realm="strandline"`)
	case why.code == fasthttp.StatusServiceUnavailable:
		ctx.Response.Header.Set("Retry-After", "5")
	}
	if hasBody(ctx) {
		linger(ctx)
	}
}

// exceeded answers who has used up a limit of its own. A sender of remote-write drops for ever what
// is answered 429, unless it is told not to.
func exceeded(ctx *fasthttp.RequestCtx, r route, limit string) {
	code := fasthttp.StatusTooManyRequests
	if r.role == auth.Write {
		code = fasthttp.StatusServiceUnavailable
	}
	httpjson.Error(ctx, code, "unavailable", "this user or token has exceeded its "+limit+" quota; retry later")
	ctx.Response.Header.Set("Retry-After", "1")
	if hasBody(ctx) {
		linger(ctx)
	}
}

// fromScript reports whether a page's script asks. A browser that is told how to show credentials
// covers the page with a dialog of its own, where the page asks in place.
func fromScript(h *fasthttp.RequestHeader) bool {
	mode := string(h.Peek("Sec-Fetch-Mode"))
	return mode != "" && mode != "navigate" || len(h.Peek("Origin")) > 0 || len(h.Peek(headerPage)) > 0
}
