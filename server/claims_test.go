package server

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
)

func TestUnverifiedEmail(t *testing.T) {
	p := newFakeProvider(t)
	p.options.Providers[0].GroupsClaim = "email"
	p.options.Providers[0].Mappings = []auth.Mapping{{Group: "ann@example.org", Role: auth.Admin}, {Subject: "u2", Role: auth.Read}}
	s := p.node()
	const unverified = `has not verified the claim`
	for _, c := range []struct {
		token, userInfo claims
		code            int
	}{
		{claims{"email_verified": true}, nil, 303},
		{claims{"email_verified": "true"}, nil, 303},
		{nil, nil, 303},
		{claims{"email_verified": false}, nil, 403},
		{nil, claims{"sub": "u1", "email_verified": false}, 403},
		{claims{"email_verified": "false"}, nil, 403},
		{claims{"email_verified": false}, claims{"sub": "u1", "email": "ann@example.org"}, 403},
		{claims{"email": nil, "email_verified": true}, claims{"sub": "u1", "email": "ann@example.org", "email_verified": false}, 403},
	} {
		p.userInfo = c.userInfo
		l := p.begin(s, "")
		res := l.finish(s, l.authorize(c.token))
		require.Equal(t, c.code, res.StatusCode(), "the status for %v and %v: %s", c.token, c.userInfo, res.Body())
		if c.code == 403 {
			require.Contains(t, string(res.Body()), unverified)
		}
	}
	requireResponse(t, s.withBearer(getQuery, p.jwt("first", claims{"email_verified": false})), 403, unverified)
	// The name is in the audit log and in silences, so it must not be an address that anyone can claim.
	requireResponse(t, s.withCookie("GET "+pathSession, p.signIn(s, claims{"sub": "u2", "email_verified": false})), 200, `"name":"u2","roles":["read"]`)
}

func TestAuthorizedParty(t *testing.T) {
	p := newFakeProvider(t)
	s := p.node()
	requireResponse(t, s.withCookie(getQuery, p.signIn(s, claims{"aud": []string{"client", "app"}, "azp": "client"})), 200, "")
	requireResponse(t, s.withBearer(getQuery, p.jwt("first", claims{"azp": "grafana"})), 200, "")
}

func TestEmptyGroupsComeFromUserInfo(t *testing.T) {
	p := newFakeProvider(t)
	p.userInfo = claims{"sub": "u1", "groups": []string{"shop"}, "realm": claims{"roles": []string{"shop"}}}
	s := p.node()
	requireResponse(t, s.withCookie("GET "+pathSession, p.signIn(s, claims{"groups": []string{}})), 200, `"team":"shop"`)
	requireResponse(t, s.withCookie("GET "+pathSession, p.signIn(s, claims{"email": nil})), 200, `"roles":["read"]`) // the token's groups take precedence
	p.options.Providers[0].GroupsClaim = "realm.roles"
	p.reload(s)
	requireResponse(t, s.withCookie("GET "+pathSession, p.signIn(s, claims{"realm": claims{"roles": []string{}}})), 200, `"team":"shop"`)
}

// overageClaims returns the claims that Entra ID sends instead of too many groups. The endpoint is never requested.
func overageClaims() claims {
	return claims{"groups": nil, "_claim_names": claims{"groups": "src1"}, "_claim_sources": claims{"src1": claims{"endpoint": "https://graph.example/getMemberObjects"}}}
}

func TestGroupOverageInJWT(t *testing.T) {
	p := newFakeProvider(t)
	s := p.node()
	requireResponse(t, s.withBearer(getQuery, p.jwt("first", overageClaims())), 403, "group overage")
	requireResponse(t, s.withBearer(getQuery, p.jwt("first", claims{"groups": nil, "hasgroups": true})), 403, "group overage")
	requireResponse(t, s.withBearer("GET "+pathSession, p.jwt("first", claims{"sub": "agent", "groups": nil, "hasgroups": true})), 200, `"roles":["write"]`)
}

func TestProviderMetrics(t *testing.T) {
	p := newFakeProvider(t)
	s := p.node()
	registry := prometheus.NewRegistry()
	require.NoError(t, registry.Register(authMetrics{&s.auth}))
	expect := func(endpoint, want, after string) {
		t.Helper()
		families, err := registry.Gather()
		require.NoError(t, err)
		var values []float64
		for _, family := range families { // sorted by name
			for _, m := range family.Metric {
				if m.Label[0].GetValue() == endpoint && m.Label[1].GetValue() == p.url {
					values = append(values, m.Counter.GetValue())
				}
			}
		}
		require.Equal(t, want, fmt.Sprint(values), "the failed and all requests to %s after %s", endpoint, after)
	}
	expect("keys", "[0 0]", "the start")
	l := p.begin(s, "")
	l.finish(s, "invalid")
	expect("token", "[0 1]", "an invalid code")
	l.finish(s, l.authorize(claims{"email": nil}))
	expect("userinfo", "[0 1]", "a failure that did not prevent the sign-in")
	l.finish(s, l.authorize(claims{"groups": nil}))
	expect("userinfo", "[1 2]", "a failure that prevented it")

	p.options.Providers[0].ClientSecret = "expired"
	p.reload(s)
	l = p.begin(s, "")
	l.finish(s, l.authorize(nil))
	expect("token", "[1 4]", "a reload with a wrong client secret")

	p.down = true
	p.clock.Advance(auth.LoginTimeout)
	l = p.begin(s, "")
	l.finish(s, l.authorize(nil))
	expect("keys", "[1 2]", "an outage")
	expect("token", "[2 5]", "an outage")
}
