package server

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
)

// newTeamsProvider returns a provider with the listed teams shop, bank and café.
func newTeamsProvider(t *testing.T) *fakeProvider {
	p := newFakeProvider(t)
	for _, name := range []string{"shop", "bank", "café"} {
		p.options.Teams = append(p.options.Teams, auth.Team{Name: name, Scope: namespaceScope(t, name)})
	}
	p.options.Providers[0].Mappings = []auth.Mapping{
		{Group: "shop", Role: auth.Editor, Team: "shop"},
		{Group: "contractors", Role: auth.Read, Scope: namespaceScope(t, "public")},
		{Group: "bank-guests", Role: auth.Read, Team: "bank"},
		{Group: "bank", Role: auth.Editor, Team: "bank"},
		{Group: "cafe", Role: auth.Editor, Team: "café"},
		{Group: "sre", Role: auth.Admin},
	}
	return p
}

// signInWithGroups returns the cookies of a new session. The session token is first.
func (p *fakeProvider) signInWithGroups(s *Server, groups string) (cookies []string) {
	l := p.begin(s, "")
	for _, line := range setCookies(l.finish(s, l.authorize(claims{"groups": strings.Fields(groups)}))) {
		if pair, _, _ := strings.Cut(line, ";"); !strings.HasSuffix(pair, "=") {
			cookies = append(cookies, pair)
		}
	}
	return cookies
}

func (s *Server) asMember(line, team string, cookies ...string) *fasthttp.Response {
	return s.as(line, map[string]string{"Cookie": strings.Join(cookies, "; "), headerPage: "x", headerTeam: team})
}

// echoIdentity makes a server respond with the role, team and scope of the caller.
func echoIdentity(s *Server) *Server {
	s.mountStubs(respondOK, func(ctx *fasthttp.RequestCtx) {
		if ctx.QueryArgs().Len() > 0 { // as the handlers of live queries do
			ctx.SetStatusCode(fasthttp.StatusBadRequest)
		}
		id := auth.Of(ctx)
		ctx.SetBodyString(string(id.Role) + " " + id.Team + " " + id.Scope.String())
	})
	return s
}

func TestChoosingATeam(t *testing.T) {
	p := newTeamsProvider(t)
	s, other := echoIdentity(p.node()), echoIdentity(p.node())
	for _, c := range []struct {
		groups, team string
		code         int
		want         string
	}{
		{"bank shop", "", 200, `editor shop {namespace="shop"}`},
		{"bank shop", "shop", 200, `editor shop {namespace="shop"}`},
		{"bank shop", "bank", 200, `editor bank {namespace="bank"}`},
		{"bank shop cafe", "caf%C3%A9", 200, "editor café"},
		{"bank shop", "café", 403, `is not one of [\"shop\" \"bank\"]`},
		{"bank bank-guests shop", "bank", 200, "read bank"},
		{"bank contractors", "bank", 403, "is not one of []"},
		{"bank contractors shop", "bank", 403, `is not one of [\"shop\"]`},
		{"shop sre", "", 200, "editor shop"},
	} {
		t.Run(c.groups+" as "+c.team, func(t *testing.T) {
			requireResponse(t, other.asMember(getQuery, c.team, p.signInWithGroups(s, c.groups)...), c.code, c.want)
			jwt := "Bearer " + p.jwt("first", claims{"groups": strings.Fields(c.groups)})
			requireResponse(t, s.as(getQuery, map[string]string{"Authorization": jwt, headerTeam: c.team}), c.code, c.want)
			requireResponse(t, s.as("GET /api/v1/live?team="+c.team, map[string]string{"Authorization": jwt}), c.code, c.want)
		})
	}
	requireResponse(t, s.as(getQuery, map[string]string{"Authorization": "Bearer local", headerTeam: "shop"}), 200, `admin shop {namespace="shop"}`)
}

func TestTeamsOfASession(t *testing.T) {
	p := newTeamsProvider(t)
	s := echoIdentity(p.node())
	cookies := p.signInWithGroups(s, "shop bank")
	requireResponse(t, s.asMember("GET "+pathSession, "bank", cookies...), 200, `"team":"bank","teams":["shop","bank"]`)
	requireResponse(t, s.asMember("GET "+pathSession, "gone", cookies...), 200, `"team":"shop","teams":["shop","bank"]`)
	requireResponse(t, s.asMember(getQuery, "", cookies[0]), 200, "editor shop") // all that an earlier release reads

	onlyShop := p.signInWithGroups(s, "shop")
	require.Len(t, onlyShop, 1)
	requireResponse(t, s.asMember(getQuery, "bank", onlyShop[0], cookies[1]), 403, "not available")

	requireResponse(t, s.asMember("DELETE "+pathSession, "bank", cookies...), 200, "")
	for _, team := range []string{"shop", "bank"} {
		requireResponse(t, s.asMember(getQuery, team, cookies...), 401, "")
	}
}

func TestChosenTeamOfALiveConnection(t *testing.T) {
	p := newTeamsProvider(t)
	s := p.node()
	var holds func() bool
	s.mountStubs(respondOK, func(ctx *fasthttp.RequestCtx) { holds = s.Access(ctx) })
	connect := func() []string {
		cookies := p.signInWithGroups(s, "shop bank")
		s.asMember("GET /api/v1/live", "bank", cookies...)
		require.True(t, holds(), "the access of a new connection")
		return cookies
	}
	s.asMember("DELETE "+pathSession, "", connect()...)
	require.False(t, holds(), "the access after signing out")

	cookies := connect()
	p.options.Providers[0].Mappings[0] = auth.Mapping{Group: "shop", Role: auth.Read, Scope: namespaceScope(t, "public")}
	p.reload(s)
	require.False(t, holds(), "the access after the first mapping has lost its team")
	requireResponse(t, s.asMember(getQuery, "bank", cookies...), 403, "not available")
}

// TestNoChoiceWithoutListedTeams uses the settings of an earlier release, in which the first mapping can be a restriction.
func TestNoChoiceWithoutListedTeams(t *testing.T) {
	p := newFakeProvider(t)
	p.options.Providers[0].Mappings[1] = auth.Mapping{Group: "staff", Role: auth.Admin, Team: "staff", Everything: true}
	s := p.node()
	requireResponse(t, s.asMember(getQuery, "staff", p.signInWithGroups(s, "shop staff")...), 403, "not available")
}

func TestAdminChoosesAnyTeam(t *testing.T) {
	p := newTeamsProvider(t)
	s := echoIdentity(p.node())
	cookies := p.signInWithGroups(s, "sre")
	requireResponse(t, s.asMember("GET "+pathSession, "bank", cookies...), 200, `"team":"bank","teams":["","bank","café","shop"]`)
	requireResponse(t, s.asMember(getQuery, "bank", cookies...), 200, `admin bank {namespace="bank"}`)
	requireResponse(t, s.asMember(getQuery, "gone", cookies...), 403, "not available")

	var holds func() bool
	s.mountStubs(respondOK, func(ctx *fasthttp.RequestCtx) { holds = s.Access(ctx) })
	s.asMember("GET /api/v1/live", "bank", cookies...)
	require.True(t, holds(), "the access of a new connection")
	p.options.Teams[1].Scope = namespaceScope(t, "vault")
	p.reload(s)
	require.False(t, holds(), "the access after the scope of the team has changed")
}
