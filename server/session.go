package server

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
)

// pathSession tells a GET who asks. A POST with an Authorization header signs in, a DELETE out.
const pathSession = "/api/v1/session"

// storeTimeout is how long it may take to store what becomes of a session.
const storeTimeout = 15 * time.Second

// securePrefix marks a cookie that browsers accept only over HTTPS.
const securePrefix = "__Secure-"

// SetSessions sets the store of web UI sessions. Signing in is not possible until it is called. It
// is safe for concurrent use.
func (s *Server) SetSessions(k *auth.Sessions) { s.sessions.Store(k) }

// cookieOf names the cookie of a session. Cookies don't know ports, so that the servers of a host
// need names of their own. One that came by HTTPS has another, since a page over plain HTTP
// could not replace it.
func cookieOf(k *auth.Sessions, secure bool) string {
	if secure {
		return securePrefix + "strandline-" + k.Name()
	}
	return "strandline-" + k.Name()
}

// signedIn recognises who has signed in on the page that asks.
func (s *Server) signedIn(a *auth.Authenticator, h *fasthttp.RequestHeader) (auth.Identity, error) {
	k := s.sessions.Load()
	if k == nil || !s.ownPage(h) {
		return auth.Identity{}, auth.ErrDenied
	}
	if !bytes.HasPrefix(h.Peek("Origin"), []byte("http://")) {
		if id, err := k.Identify(a, string(h.Cookie(cookieOf(k, true)))); err == nil {
			return id, nil
		}
	}
	return k.Identify(a, string(h.Cookie(cookieOf(k, false))))
}

// session answers pathSession.
func (s *Server) session(ctx *fasthttp.RequestCtx) {
	h := &ctx.Request.Header
	ctx.Response.Header.Set("Cache-Control", "no-store")
	a, k := s.auth.Load(), s.sessions.Load()
	switch {
	case h.IsGet() || h.IsHead():
		id, _ := s.identify(h, ctx.Conn(), route{}) // an error: it is nobody
		s.writeIdentity(ctx, id)
	case !h.IsPost() && !h.IsDelete():
		httpjson.Error(ctx, fasthttp.StatusMethodNotAllowed, "bad_data", "only GET, POST and DELETE requests are allowed")
		ctx.Response.Header.Set("Allow", "GET, POST, DELETE")
	case a == nil || k == nil:
		httpjson.Error(ctx, fasthttp.StatusNotFound, "not_found", "sign-in is not available because no users or tokens are configured")
	case !s.ownPage(h):
		s.refuse(ctx, pathSession, &refusal{code: fasthttp.StatusForbidden, kind: "forbidden",
			text: "only this server's web UI can sign in and out; behind a proxy, forward the Host header"})
	case h.IsPost():
		s.signIn(ctx, a)
	default:
		s.signOut(ctx, a, k)
	}
}

type sessionResponse struct {
	Name     string      `json:"name"`
	Roles    []auth.Role `json:"roles"`
	SignedIn bool        `json:"signedIn"`
	SSO      bool        `json:"sso,omitempty"` // whether pathLogin is available
	Team     string      `json:"team,omitempty"`
	Scope    string      `json:"scope,omitempty"` // of a read with the same headers and parameters
}

// Schemas returns the response types of the routes that a Server handles itself, for api.Options.Schemas.
func Schemas() map[string]any { return map[string]any{"Session": sessionResponse{}} }

// writeIdentity responds with the caller's name and roles, which are empty for an unknown caller.
func (s *Server) writeIdentity(ctx *fasthttp.RequestCtx, id auth.Identity) {
	a := s.auth.Load()
	within, _ := s.requestScope(ctx, route{role: auth.Read}, id) // each read reports an invalid filter
	httpjson.Write(ctx, fasthttp.StatusOK, map[string]any{"status": "success",
		"data": sessionResponse{id.Name, id.Role.Covered(), id.InSession(), a != nil && a.HasSingleSignOn(), id.Team, id.Scope.Narrow(within).String()}})
}

// signIn gives a new session for a secret, whatever cookie came along.
func (s *Server) signIn(ctx *fasthttp.RequestCtx, a *auth.Authenticator) {
	h := &ctx.Request.Header
	id, err := a.Identify(string(h.Peek("Authorization")))
	if why := deny(id, err, auth.Read); why != nil { // the page would have nothing to show
		s.refuse(ctx, pathSession, why)
		return
	}
	store, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	switch id, err = s.openSession(store, ctx, a, id, s.secure(h)); {
	case errors.Is(err, auth.ErrDenied):
		s.refuse(ctx, pathSession, deny(id, err, auth.Read))
	case err != nil:
		httpjson.Error(ctx, fasthttp.StatusServiceUnavailable, "unavailable", "sign-in is temporarily unavailable: "+err.Error())
	default:
		s.writeIdentity(ctx, id)
	}
}

// openSession sets the cookie of a new session for id, and returns the identity of that session.
func (s *Server) openSession(ctx context.Context, rc *fasthttp.RequestCtx, a *auth.Authenticator, id auth.Identity, secure bool) (auth.Identity, error) {
	k := s.sessions.Load()
	token, err := k.Open(ctx, id)
	if err == nil {
		id, err = k.Identify(a, token)
	}
	if err == nil {
		setCookie(rc, cookieOf(k, secure), token, a.SessionLength(id), fasthttp.CookieSameSiteStrictMode)
		s.audit(rc, "signed in", id)
	}
	return id, err
}

// signOut ends the session. The browser forgets it in any case.
func (s *Server) signOut(ctx *fasthttp.RequestCtx, a *auth.Authenticator, k *auth.Sessions) {
	h := &ctx.Request.Header
	setCookie(ctx, cookieOf(k, s.secure(h)), "", -time.Second, fasthttp.CookieSameSiteStrictMode)
	id, err := s.signedIn(a, h)
	if err != nil { // it is over
		s.writeIdentity(ctx, auth.Identity{})
		return
	}
	store, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	if err := k.End(store, id); err != nil {
		httpjson.Error(ctx, fasthttp.StatusServiceUnavailable, "unavailable", "this browser is signed out, but a copy of its session cookie would still be accepted: "+err.Error())
		return
	}
	s.audit(ctx, "signed out", id)
	s.writeIdentity(ctx, auth.Identity{})
}

// secure reports whether a page came by HTTPS, perhaps from a proxy that speaks it for us.
func (s *Server) secure(h *fasthttp.RequestHeader) bool {
	return s.o.TLS != nil || bytes.HasPrefix(h.Peek("Origin"), []byte("https://"))
}

// setCookie sets a cookie for the paths beside pathSession, as the browser sees them: behind a
// proxy they may lie below another one, of which we need not know.
func setCookie(ctx *fasthttp.RequestCtx, name, value string, life time.Duration, site fasthttp.CookieSameSite) {
	c := fasthttp.AcquireCookie()
	defer fasthttp.ReleaseCookie(c)
	c.SetKey(name)
	c.SetValue(value)
	c.SetMaxAge(int(life.Seconds()))
	c.SetHTTPOnly(true)
	c.SetSameSite(site)
	c.SetSecure(strings.HasPrefix(name, securePrefix))
	ctx.Response.Header.SetCookie(c)
}
