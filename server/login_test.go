package server

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
)

// pendingLogin is a browser that has been redirected to the provider.
type pendingLogin struct {
	p      *fakeProvider
	params url.Values
	cookie *http.Cookie
}

// newCookie returns the cookie that a response sets, or nil.
func newCookie(t *testing.T, res *fasthttp.Response) *http.Cookie {
	for _, line := range res.Header.Cookies() {
		c, err := http.ParseSetCookie(string(line))
		require.NoError(t, err)
		if c.Value != "" {
			return c
		}
	}
	return nil
}

func (p *fakeProvider) begin(s *Server, next string) *pendingLogin {
	res := s.as("GET "+pathLogin+"?next="+url.QueryEscape(next), nil)
	requireResponse(p.t, res, 303, "")
	u, err := url.Parse(string(res.Header.Peek("Location")))
	require.NoError(p.t, err)
	return &pendingLogin{p, u.Query(), newCookie(p.t, res)}
}

// authorize returns the code for an ID token with changed claims.
func (l *pendingLogin) authorize(changes claims) string {
	all := claims{"aud": "client", "nonce": l.params.Get("nonce")}
	for name, value := range changes {
		all[name] = value
	}
	code := rand.Text()
	l.p.codes[code] = [2]string{l.params.Get("code_challenge"), l.p.jwt("first", all)}
	return code
}

func (l *pendingLogin) finish(s *Server, code string) *fasthttp.Response {
	return s.as("GET "+pathLogin+"?code="+code+"&state="+l.params.Get("state"), map[string]string{"Cookie": l.cookie.Name + "=" + l.cookie.Value, "Sec-Fetch-Site": "cross-site"})
}

// signIn returns the Cookie header of a new session.
func (p *fakeProvider) signIn(s *Server, changes claims) string {
	l := p.begin(s, "")
	res := l.finish(s, l.authorize(changes))
	requireResponse(p.t, res, 303, "")
	c := newCookie(p.t, res)
	return c.Name + "=" + c.Value
}

func (s *Server) withCookie(line, cookie string) *fasthttp.Response {
	return s.as(line, map[string]string{"Cookie": cookie, headerPage: "x"})
}

func TestLoginAcrossNodes(t *testing.T) {
	p := newFakeProvider(t)
	l := p.begin(p.node(), "graph?g0.expr=up#a")
	require.Equal(t, "https://here.example/db/api/v1/login", l.params.Get("redirect_uri"))
	require.Equal(t, "openid profile email", l.params.Get("scope"))
	require.Equal(t, "S256", l.params.Get("code_challenge_method"))
	require.Equal(t, http.SameSiteLaxMode, l.cookie.SameSite)

	groups := []string{"shop"}
	for range 500 {
		groups = append(groups, rand.Text())
	}
	code := l.authorize(claims{"groups": groups})
	res := l.finish(p.node(), code)
	require.Equal(t, "https://here.example/db/graph?g0.expr=up#a", string(res.Header.Peek("Location")))
	c := newCookie(t, res)
	require.Equal(t, []any{http.SameSiteStrictMode, true, true, 8 * 3600, "/db/"}, []any{c.SameSite, c.Secure, c.HttpOnly, c.MaxAge, c.Path})
	require.Less(t, len(c.Value), 100)
	requireResponse(t, l.finish(p.node(), code), 401, "invalid_grant")

	p.down = true
	s, cookie := p.node(), c.Name+"="+c.Value
	requireResponse(t, s.withCookie("GET "+pathSession, cookie), 200, `"name":"ann@example.org","roles":["read","editor"],"signedIn":true`)
	requireResponse(t, s.withCookie(getQuery, cookie[:len(cookie)-4]+"AAAA"), 401, "")
	requireResponse(t, s.withCookie(getQuery, cookie[:len(cookie)-4]), 401, "")
	require.Contains(t, p.audit.String(), `"subject":"u1","team":"shop"`)
}

func TestLoginReturnsOnlyToViews(t *testing.T) {
	p := newFakeProvider(t)
	s := p.node()
	for _, next := range []string{"//elsewhere.example", "https://elsewhere.example", "../x", "api/v1/login", "graph?\r\nA: b", "graph?" + strings.Repeat("{", 1200)} {
		l := p.begin(s, next)
		require.Equal(t, "https://here.example/db/", string(l.finish(s, l.authorize(nil)).Header.Peek("Location")), next)
	}
}

func TestLoginFailures(t *testing.T) {
	p := newFakeProvider(t)
	s := p.node()
	for name, c := range map[string]struct {
		changes claims
		tamper  func(*pendingLogin)
		code    int
		text    string
	}{
		"no cookie":         {nil, func(l *pendingLogin) { l.cookie.Value = "" }, 401, "another browser"},
		"changed cookie":    {nil, func(l *pendingLogin) { l.cookie.Value += "alerts" }, 401, "another browser"},
		"another state":     {nil, func(l *pendingLogin) { l.params = p.begin(s, "").params }, 401, "another browser"},
		"another verifier":  {nil, func(l *pendingLogin) { *l = *p.begin(s, "") }, 401, "invalid_grant"},
		"too late":          {nil, func(*pendingLogin) { p.clock.Advance(auth.LoginTimeout) }, 401, "has expired"},
		"provider down":     {nil, func(*pendingLogin) { p.down = true }, 503, "temporarily unavailable"},
		"another nonce":     {claims{"nonce": "x"}, nil, 401, "nonce"},
		"another client":    {claims{"aud": []string{"client", "app"}, "azp": "app"}, nil, 401, "issued to another client"},
		"group overage":     {overageClaims(), func(*pendingLogin) { p.userInfo = nil }, 403, "group overage"},
		"bearer audience":   {claims{"aud": "metrics"}, nil, 401, "audience"},
		"another issuer":    {claims{"iss": "https://elsewhere.example"}, nil, 401, "different provider"},
		"no mapping":        {claims{"groups": "guests"}, nil, 403, `no mapping grants access to this subject or its groups: subject "u1", groups ["guests"]`},
		"no user info":      {claims{"groups": nil}, func(*pendingLogin) { p.userInfo = nil }, 503, "temporarily unavailable"},
		"writer":            {claims{"sub": "agent", "groups": "guests"}, nil, 403, "read role"},
		"another user info": {claims{"groups": nil}, func(*pendingLogin) { p.userInfo = claims{"sub": "u2", "groups": "staff"} }, 401, "another subject"},
	} {
		t.Run(name, func(t *testing.T) {
			l := p.begin(s, "")
			code := l.authorize(c.changes)
			if c.tamper != nil {
				c.tamper(l)
			}
			p.audit.Reset()
			res := l.finish(s, code)
			p.down = false
			requireResponse(t, res, c.code, c.text)
			require.Nil(t, newCookie(t, res))
			require.Contains(t, p.audit.String(), `"msg":"denied"`)
			require.NotContains(t, p.audit.String()+string(res.Body()), "s3cret")
		})
	}
	requireResponse(t, s.as("GET "+pathLogin+"?error=access_denied&state=x", nil), 401, "access_denied")
}

func TestLoginWithoutUserInfo(t *testing.T) {
	p := newFakeProvider(t)
	p.formOnly = true
	s := p.node()
	requireResponse(t, s.withCookie("GET "+pathSession, p.signIn(s, claims{"email": nil})), 200, `"name":"u1","roles":["read"]`)
	p.options.Providers[0].Mappings = []auth.Mapping{{Subject: "u1", Role: auth.Editor}}
	p.reload(s)
	requireResponse(t, s.withCookie("GET "+pathSession, p.signIn(s, claims{"groups": nil})), 200, `"roles":["read","editor"]`)
}

func TestRemovingTheLastProviderKeepsAuthentication(t *testing.T) {
	p := newFakeProvider(t)
	s := p.node()
	require.ErrorIs(t, s.SetAuth(nil), errLastProvider)
	requireResponse(t, s.as(getQuery, nil), 401, "")
	p.options.Providers = nil
	p.reload(s)
	require.NoError(t, s.SetAuth(nil), "users and tokens can be removed")
}

func TestChangedMappingsApplyToSessions(t *testing.T) {
	p := newFakeProvider(t)
	p.userInfo = claims{"sub": "u1", "groups": []string{"staff", "contractors"}}
	s := p.node()
	_, token, _ := strings.Cut(p.signIn(s, claims{"groups": nil}), "=")
	original, config := p.options.Providers[0].Mappings, &p.options.Providers[0]
	original[1].Everything = true // A reload otherwise cannot remove the scope of this mapping.
	with := func(mappings ...auth.Mapping) string {
		config.Mappings = mappings
		p.reload(s)
		id, err := s.sessions.Load().Identify(s.auth.Load(), token)
		if err != nil {
			return "denied"
		}
		return fmt.Sprintf("%s,%s,%s", id.Role, id.Team, id.Scope)
	}
	contractors := auth.Mapping{Group: "contractors", Role: auth.Read, Scope: namespaceScope(t, "public")}
	require.Equal(t, "read,,", with(original...))
	require.Equal(t, `editor,a,{namespace="a"}`, with(original[0], auth.Mapping{Group: "staff", Role: auth.Editor, Team: "a", Scope: namespaceScope(t, "a")}))
	require.Equal(t, "read,,", with(append(slices.Clone(original), contractors)...))
	require.Equal(t, "denied", with(original[0], contractors, original[1]), "an earlier mapping may match now")
	require.Equal(t, "denied", with(original[0], auth.Mapping{Group: "admins", Role: auth.Admin}))
	config.ClientSecret = "rotated"
	require.Equal(t, "denied", with(original...))
}

func TestSessionLengthsAndSignOut(t *testing.T) {
	p := newFakeProvider(t)
	s := p.node()
	local, _ := s.signInAs(t, "local", home, "")
	ann, bob := p.signIn(s, nil), p.signIn(s, claims{"sub": "u2"})
	statuses := func() (codes []int) {
		for _, cookie := range []string{local, ann, bob} {
			codes = append(codes, s.withCookie(getQuery, cookie).StatusCode())
		}
		return codes
	}
	requireResponse(t, p.node().withCookie("DELETE "+pathSession, bob), 200, "")
	p.clock.Advance(8*time.Hour - time.Second)
	require.Equal(t, []int{200, 200, 401}, statuses())
	p.clock.Advance(time.Second)
	require.Equal(t, []int{200, 401, 401}, statuses())
	_, token, _ := strings.Cut(local, "=")
	live, err := s.sessions.Load().Identify(s.auth.Load(), token)
	require.NoError(t, err)
	require.True(t, s.auth.Load().Holds(live, auth.Read))
	p.options.SessionLength = time.Hour
	p.reload(s)
	require.False(t, s.auth.Load().Holds(live, auth.Read), "live connections end with their session")
	require.Equal(t, []int{401, 401, 401}, statuses())
}

// TestScopedSessionNeedsItsScope uses a node that lists the same token without a scope, as an older release must.
func TestScopedSessionNeedsItsScope(t *testing.T) {
	p := newFakeProvider(t)
	older := p.node()
	p.options.Tokens[0].Scope = namespaceScope(t, "shop")
	s := p.node()
	cookie, _ := s.signInAs(t, "local", home, "")
	requireResponse(t, s.withCookie(getQuery, cookie), 200, "")
	requireResponse(t, older.withCookie(getQuery, cookie), 401, "")
}
