package server

import (
	"context"
	"errors"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/routing"
)

// pathSession returns the caller for GET. POST with an Authorization header signs in, and DELETE signs out.
const pathSession = "/api/v1/session"

// storeTimeout is the maximum duration of storing a change to a session.
const storeTimeout = 15 * time.Second

// SetSessions sets the store of web UI sessions. Signing in is not possible until it is called. It
// is safe for concurrent use.
func (s *Server) SetSessions(k *auth.Sessions) {
	s.sessions.Store(k)
	s.endRemovedSessions()
}

// endRemovedSessions permanently ends the sessions of the credentials that the current access rules no longer list.
func (s *Server) endRemovedSessions() {
	if k := s.sessions.Load(); k != nil {
		k.UpdateCredentials(s.auth.Load)
	}
}

// signedIn returns the identity of the request's session, if the request comes from the web UI.
func (s *Server) signedIn(a *auth.Authenticator, h *fasthttp.RequestHeader) (auth.Identity, error) {
	k := s.sessions.Load()
	if k == nil || !s.isFromWebUI(h) {
		return auth.Identity{}, auth.ErrDenied
	}
	for _, token := range sessionTokens(k, h) {
		if id, err := k.Identify(a, token); err == nil {
			return id, nil
		}
	}
	return auth.Identity{}, auth.ErrDenied
}

// session serves pathSession.
func (s *Server) session(ctx *fasthttp.RequestCtx) {
	h := &ctx.Request.Header
	ctx.Response.Header.Set("Cache-Control", "no-store")
	a, k := s.auth.Load(), s.sessions.Load()
	cookie, validPath := s.sessionCookieFor(ctx)
	switch {
	case h.IsGet() || h.IsHead():
		id, _ := s.identify(h, ctx.Conn(), &routing.Route{}) // An error means an anonymous caller.
		s.writeIdentity(ctx, id)
	case !h.IsPost() && !h.IsDelete():
		httpjson.Error(ctx, fasthttp.StatusMethodNotAllowed, "bad_data", "only GET, POST and DELETE requests are allowed")
		ctx.Response.Header.Set("Allow", "GET, POST, DELETE")
	case a == nil || k == nil:
		httpjson.Error(ctx, fasthttp.StatusNotFound, "not_found", "sign-in is not available because no users or tokens are configured")
	case !s.isFromWebUI(h):
		s.reject(ctx, pathSession, &rejection{code: fasthttp.StatusForbidden, kind: "forbidden",
			text: "only this server's web UI can sign in and out; behind a proxy, forward the Host header"})
	case !validPath:
		httpjson.Error(ctx, fasthttp.StatusBadRequest, "bad_data", "invalid parameter "+paramCookiePath+": expected an escaped, absolute URL path without a semicolon")
	case h.IsPost():
		s.signIn(ctx, a, cookie)
	default:
		s.signOut(ctx, a, k, cookie)
	}
}

type sessionResponse struct {
	Name     string      `json:"name"`
	Roles    []auth.Role `json:"roles"`
	SignedIn bool        `json:"signedIn"`
	SSO      bool        `json:"sso,omitempty"` // whether pathLogin is available
	Team     string      `json:"team,omitempty"`
	Teams    []string    `json:"teams,omitempty"` // the values of headerTeam, if there is a choice; "" stands for all teams
	Scope    string      `json:"scope,omitempty"` // of a read with the same headers and parameters
	// TeamNames has the names of the renamed teams in Team and Teams, by ID.
	TeamNames map[string]string `json:"teamNames,omitempty"`
	// UserID distinguishes users with the same name, so that the web UI can keep their data apart.
	UserID string `json:"userID,omitempty"`
}

// writeIdentity responds with the caller's name and roles, which are empty for an unknown caller.
func (s *Server) writeIdentity(ctx *fasthttp.RequestCtx, id auth.Identity) {
	a := s.auth.Load()
	// The response reports the default team instead of an unavailable one, so that the web UI can recover.
	if chosen, err := s.chooseTeam(&ctx.Request.Header, &routing.Route{}, id); err == nil && chosen.Role.Allows(auth.Read) {
		id = chosen
	}
	within, _ := s.requestScope(ctx, &routing.Route{Role: auth.Read}, id) // each read reports an invalid filter
	teams := readableTeams(a, id)
	response := sessionResponse{
		Name:      id.Name,
		UserID:    a.UserID(id),
		Roles:     id.Role.Covered(),
		SignedIn:  id.InSession(),
		SSO:       a != nil && a.HasSingleSignOn(),
		Team:      id.Team,
		Teams:     teams,
		Scope:     id.Scope.Narrow(within).String(),
		TeamNames: a.TeamNames(append([]string{id.Team}, teams...)),
	}
	httpjson.Write(ctx, fasthttp.StatusOK, map[string]any{"status": "success", "data": response})
}

// signIn exchanges credentials for a new session. It ignores any existing session.
func (s *Server) signIn(ctx *fasthttp.RequestCtx, a *auth.Authenticator, cookie sessionCookie) {
	h := &ctx.Request.Header
	id, err := a.Identify(string(h.Peek("Authorization")))
	if why := checkRole(id, err, auth.Read); why != nil { // The web UI requires the role read.
		s.reject(ctx, pathSession, why)
		return
	}
	store, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	switch id, err = s.openSession(store, ctx, a, id, cookie); {
	case errors.Is(err, auth.ErrDenied):
		s.reject(ctx, pathSession, checkRole(id, err, auth.Read))
	case err != nil:
		httpjson.Error(ctx, fasthttp.StatusServiceUnavailable, "unavailable", "sign-in is temporarily unavailable: "+err.Error())
	default:
		s.writeIdentity(ctx, id)
	}
}

// openSession sets the cookie of a new session for id, and returns the identity of that session.
func (s *Server) openSession(ctx context.Context, rc *fasthttp.RequestCtx, a *auth.Authenticator, id auth.Identity, cookie sessionCookie) (auth.Identity, error) {
	k := s.sessions.Load()
	token, err := k.Open(ctx, id)
	if err == nil {
		id, err = k.Identify(a, token)
	}
	if err == nil {
		cookie.set(rc, k, token, a.SessionLength(id))
		s.audit(rc, "signed in", id)
	}
	return id, err
}

// signOut revokes all sessions of the request, because the browser would otherwise continue with the next one.
// It removes the cookie even if that fails.
func (s *Server) signOut(ctx *fasthttp.RequestCtx, a *auth.Authenticator, k *auth.Sessions, cookie sessionCookie) {
	cookie.set(ctx, k, "", -time.Second)
	store, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	for _, token := range sessionTokens(k, &ctx.Request.Header) {
		id, err := k.Identify(a, token)
		if err != nil { // it has already ended
			continue
		}
		if err := k.End(store, id); err != nil {
			httpjson.Error(ctx, fasthttp.StatusServiceUnavailable, "unavailable", "this browser is signed out, but a copy of its session cookie would still be accepted: "+err.Error())
			return
		}
		s.audit(ctx, "signed out", id)
	}
	s.writeIdentity(ctx, auth.Identity{})
}
