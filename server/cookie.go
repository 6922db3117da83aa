package server

import (
	"bytes"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
)

const (
	// securePrefix marks a cookie that browsers accept only over HTTPS.
	securePrefix = "__Secure-"
	// paramCookiePath is the path of the web UI in the browser. A proxy can hide it from the server.
	paramCookiePath = "cookie_path"
	// teamsSuffix ends the name of the cookie with the second part of a token; see auth.TeamsSeparator. It is
	// separate, so that the nodes of earlier releases accept the session.
	teamsSuffix = "-teams"
	// maxSessionCookies limits the signature checks of a request.
	maxSessionCookies = 4
)

// validCookiePath matches the values that browsers accept for the Path attribute, up to maxCookiePath bytes.
var validCookiePath = regexp.MustCompile(`^/[!-:<-~]*$`)

const maxCookiePath = 1000

// cookieOf returns the name of the session cookie. Browsers ignore ports, so each server or cluster on a host
// needs its own name. The name is different for HTTPS, because a response over HTTP cannot replace a secure cookie.
func cookieOf(k *auth.Sessions, secure bool) string {
	if secure {
		return securePrefix + "strandline-" + k.Name()
	}
	return "strandline-" + k.Name()
}

// sessionTokens returns the values of a request's session cookies. A browser has one for each path at which it has
// signed in, and sends the one with the longest path first.
func sessionTokens(k *auth.Sessions, h *fasthttp.RequestHeader) (tokens []string) {
	names := []string{cookieOf(k, true), cookieOf(k, false)}
	if bytes.HasPrefix(h.Peek("Origin"), []byte("http://")) {
		names = names[1:]
	}
	for _, wanted := range names {
		for name, value := range h.Cookies() {
			if string(name) == wanted && len(tokens) < maxSessionCookies {
				tokens = append(tokens, string(value)+auth.TeamsSeparator+string(h.Cookie(wanted+teamsSuffix)))
			}
		}
	}
	return tokens
}

// sessionCookie specifies where a browser sends its session token.
type sessionCookie struct {
	secure bool
	path   string
}

// sessionCookieFor returns the cookie for a request to pathSession. It covers all routes, but not the other
// applications behind the same proxy. ok is false if the request specifies an invalid path.
func (s *Server) sessionCookieFor(ctx *fasthttp.RequestCtx) (c sessionCookie, ok bool) {
	origin := ctx.Request.Header.Peek("Origin")
	c.secure = s.o.TLS != nil || bytes.HasPrefix(origin, []byte("https://")) // a proxy may terminate TLS
	switch external := s.o.ExternalURL; {
	case ctx.QueryArgs().Has(paramCookiePath):
		c.path = string(ctx.QueryArgs().Peek(paramCookiePath))
	case external != nil && string(origin) == auth.CanonicalOrigin(external):
		c.path = s.pathPrefix + "/"
	default:
		c.path = "/"
	}
	return c, len(c.path) <= maxCookiePath && validCookiePath.MatchString(c.path)
}

// set stores a session token in the browser, or removes it if life is negative.
func (c sessionCookie) set(ctx *fasthttp.RequestCtx, k *auth.Sessions, token string, life time.Duration) {
	name := cookieOf(k, c.secure)
	token, teams, hasTeams := strings.Cut(token, auth.TeamsSeparator)
	setCookie(ctx, name, token, c.path, life, http.SameSiteStrictMode)
	if !hasTeams {
		life = -time.Second
	}
	setCookie(ctx, name+teamsSuffix, teams, c.path, life, http.SameSiteStrictMode)
	// Earlier releases set no path. Their cookie would take precedence below /api/v1.
	setCookie(ctx, name, "", "", -time.Second, http.SameSiteStrictMode)
}

// setCookie adds a cookie to the response. If path is empty, the browser uses the directory of the request.
// It does not use fasthttp.Cookie, which decodes the path and allows only one cookie per name.
func setCookie(ctx *fasthttp.RequestCtx, name, value, path string, life time.Duration, site http.SameSite) {
	c := http.Cookie{Name: name, Value: value, Path: path, MaxAge: int(life.Seconds()),
		HttpOnly: true, SameSite: site, Secure: strings.HasPrefix(name, securePrefix)}
	ctx.Response.Header.Add("Set-Cookie", c.String())
}
