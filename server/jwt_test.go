package server

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const getQuery, postWrite = "GET /api/v1/query", "POST /api/v1/write"

func TestBearerJWTs(t *testing.T) {
	p := newFakeProvider(t)
	s, now, encode := p.node(), p.clock.Now().Unix(), base64.RawURLEncoding.EncodeToString
	for name, c := range map[string]struct {
		token string
		code  int
		text  string
	}{
		"valid":             {p.jwt("first", nil), 200, "served"},
		"several audiences": {p.jwt("first", claims{"aud": []string{"x", "metrics"}}), 200, "served"},
		"one group":         {p.jwt("first", claims{"groups": "staff"}), 200, "served"},
		"many groups":       {p.jwt("first", claims{"groups": slices.Repeat([]string{"staff"}, 5000)}), 200, "served"},
		"too large":         {p.jwt("first", claims{"groups": slices.Repeat([]string{"staff"}, 10_000)}), 401, "larger than 65536 bytes"},
		"expired":           {p.jwt("first", claims{"exp": now - 1}), 401, "expired"},
		"without expiry":    {p.jwt("first", claims{"exp": nil}), 401, "expired"},
		"not yet valid":     {p.jwt("first", claims{"nbf": now + 600}), 401, "not before"},
		"wrong audience":    {p.jwt("first", claims{"aud": "x"}), 401, "audience"},
		"ID token":          {p.jwt("first", claims{"aud": "client"}), 401, "audience"},
		"wrong issuer":      {p.jwt("first", claims{"iss": p.url + "/x"}), 401, "issuer"},
		"without subject":   {p.jwt("first", claims{"sub": nil}), 401, "subject"},
		"unsigned":          {encode([]byte(`{"alg":"none"}`)) + "." + encode([]byte(p.payload(nil))) + ".", 401, "invalid"},
		"symmetric":         {oidctest.SignIDToken([]byte(privateKey("first")[32:]), "first", "HS256", p.payload(nil)), 401, "invalid"},
		"wrong signature":   {oidctest.SignIDToken(privateKey("x"), "first", oidc.EdDSA, p.payload(nil)), 401, "not signed"},
		"unknown key":       {p.jwt("x", claims{"iat": now - 120}), 401, "not signed"},
		"no mapping":        {p.jwt("first", claims{"groups": []string{"agent", ""}, "sub": "staff"}), 403, "no mapping"},
		"writer":            {p.jwt("first", claims{"groups": nil, "sub": "agent"}), 403, "read role"},
	} {
		t.Run(name, func(t *testing.T) { requireResponse(t, s.withBearer(getQuery, c.token), c.code, c.text) })
	}
	require.Equal(t, 2, p.requests, "the discovery document and the keys")
	requireResponse(t, s.as("POST "+pathSession, map[string]string{headerPage: "x", "Authorization": "Bearer " + p.jwt("first", nil)}), 401, "cannot be used to sign in")

	short := p.jwt("first", claims{"exp": now + 5})
	id, err := s.auth.Load().Identify("Bearer " + short)
	require.NoError(t, err)
	require.True(t, s.auth.Load().Holds(id, auth.Read))
	p.clock.Advance(5 * time.Second)
	requireResponse(t, s.withBearer(getQuery, short), 401, "expired")
	require.False(t, s.auth.Load().Holds(id, auth.Read), "live connections end with their JWT")
}

func TestOnlyTheFirstMappingApplies(t *testing.T) {
	p := newFakeProvider(t)
	a := p.node().auth.Load()
	identify := func(changes claims) auth.Identity {
		id, err := a.Identify("Bearer " + p.jwt("first", changes))
		require.NoError(t, err)
		return id
	}
	ann := identify(claims{"groups": []string{"staff", "shop"}})
	require.Equal(t, `ann@example.org editor shop {namespace="shop"}`, fmt.Sprint(ann.Name, " ", ann.Role, " ", ann.Team, " ", ann.Scope))
	bob := identify(claims{"groups": "shop", "sub": "u2"})
	require.NotEqual(t, ann.Caller().ID, bob.Caller().ID, "each subject has its own quota")
	require.NotEqual(t, ann.Author(), bob.Author())
}

func TestStoredWorkFollowsItsMapping(t *testing.T) {
	p := newFakeProvider(t)
	s := p.node()
	id, err := s.auth.Load().Identify("Bearer " + p.jwt("first", claims{"groups": "shop"}))
	require.NoError(t, err)
	owner := auth.OwnerOf(scope.With(context.WithValue(t.Context(), auth.IdentityKey{}, id), id.Reads()))

	current := func(mappings ...auth.Mapping) string {
		p.options.Providers[0].Mappings = mappings
		p.reload(s)
		access, err := s.AccessOf(owner)
		if err != nil {
			return err.Error()
		}
		return access.Scope.String()
	}
	p.options.Providers[0].ClientSecret = "rotated"
	require.Equal(t, `{namespace="new"}`, current(auth.Mapping{Group: "shop", Role: auth.Editor, Team: "shop", Scope: namespaceScope(t, "new")}))
	require.Contains(t, current(auth.Mapping{Group: "shop", Role: auth.Editor, Team: "other", Everything: true}), "suspended")
}

func TestServiceAccountTokens(t *testing.T) {
	p, file := newFakeProvider(t), filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(file, []byte("own\n"), 0o600))
	p.options.Providers = []auth.Provider{{Issuer: p.url, TokenFile: file, Audiences: []string{"metrics"},
		GroupsClaim: "kubernetes.io.namespace", Mappings: []auth.Mapping{{Group: "shop", Role: auth.Write}}}}
	s := p.node()
	pod := func(namespace string) string {
		return p.jwt("first", claims{"sub": "system:serviceaccount:x:y", "email": nil, "kubernetes.io": claims{"namespace": namespace}})
	}
	requireResponse(t, s.withBearer(postWrite, pod("shop")), 200, "")
	requireResponse(t, s.withBearer(postWrite, pod("other")), 503, "no mapping")
	requireResponse(t, s.withBearer("GET /api/v1/query", pod("other")), 403, "no mapping")
	requireResponse(t, s.withBearer("GET "+pathSession, pod("shop")), 200, `"name":"system:serviceaccount:x:y"`)
	requireResponse(t, s.as("GET "+pathLogin, nil), 404, "not configured")
	require.Equal(t, "Bearer own", p.bearer)
}

func TestProviderOutage(t *testing.T) {
	p := newFakeProvider(t)
	p.down = true
	s, agent := p.node(), claims{"sub": "agent", "groups": nil, "iat": p.clock.Now().Unix() - 600}
	require.Zero(t, p.requests)
	res := s.withBearer(postWrite, p.jwt("first", agent))
	requireResponse(t, res, 503, "retry later")
	require.Equal(t, "5", string(res.Header.Peek("Retry-After")))
	requireResponse(t, s.withBearer(postWrite, "local"), 200, "")
	requireResponse(t, s.as("GET "+pathLogin, nil), 503, "temporarily unavailable")
	require.Contains(t, p.audit.String(), "502 Bad Gateway")

	p.down = false
	p.clock.Advance(10 * time.Second)
	requireResponse(t, s.withBearer(postWrite, p.jwt("first", agent)), 200, "")

	p.down = true
	p.clock.Advance(24 * time.Hour)
	p.reload(s)
	requireResponse(t, s.withBearer(postWrite, p.jwt("first", agent)), 200, "")
	requireResponse(t, s.withBearer(postWrite, p.jwt("second", agent)), 503, "retry later")
}

func TestKeyRotation(t *testing.T) {
	p := newFakeProvider(t)
	s, first := p.node(), p.jwt("first", nil)
	requireResponse(t, s.withBearer(getQuery, first), 200, "")

	p.key = "second"
	second := p.jwt("second", nil)
	requireResponse(t, s.withBearer(getQuery, second), 503, "retry later") // The keys were fetched a moment ago.
	p.clock.Advance(10 * time.Second)
	requireResponse(t, s.withBearer(getQuery, second), 200, "")
	requireResponse(t, s.withBearer(getQuery, p.jwt("first", nil)), 401, "not signed")

	p.key = "third" // No token announces this one.
	p.clock.Advance(5 * time.Minute)
	requireResponse(t, s.withBearer(getQuery, second), 401, "not signed")
	requireResponse(t, s.withBearer(getQuery, first), 401, "not signed")
}

func TestRequestsToTheProviderAreLimited(t *testing.T) {
	p := newFakeProvider(t)
	s := p.node()
	var clients sync.WaitGroup
	for i := range 100 {
		token := p.jwt(fmt.Sprint(i), claims{"iat": nil})
		clients.Go(func() { assert.Equal(t, 401, s.withBearer(getQuery, token).StatusCode()) })
	}
	clients.Wait()
	require.Equal(t, 2, p.requests)

	l, codes := p.begin(s, ""), map[int]int{}
	for range 100 {
		codes[l.finish(s, "invalid").StatusCode()]++
	}
	require.Equal(t, map[int]int{401: 50, 503: 50}, codes)
	require.Equal(t, 2+50, p.requests)

	p.userInfo = claims{"sub": "u1", "groups": "staff", "padding": strings.Repeat("x", 1<<20)}
	p.clock.Advance(time.Second)
	requireResponse(t, l.finish(s, l.authorize(claims{"groups": nil})), 503, "temporarily unavailable")
	require.Contains(t, p.audit.String(), "too large")
}

func TestTokenExpiry(t *testing.T) {
	p := newFakeProvider(t)
	p.options.Tokens[0].Expires = p.clock.Now().Add(time.Hour)
	s := p.node()
	cookie, _ := s.signInAs(t, "local", home, "")
	id, err := s.auth.Load().Identify("Bearer local")
	require.NoError(t, err)
	p.clock.Advance(time.Hour - time.Second)
	requireResponse(t, s.withCookie(getQuery, cookie), 200, "")
	p.clock.Advance(time.Second)
	requireResponse(t, s.withBearer(getQuery, "local"), 401, "expired at 2027-01-15T09:00:00Z")
	requireResponse(t, s.withCookie(getQuery, cookie), 401, "")
	require.False(t, s.auth.Load().Holds(id, auth.Read))
}
