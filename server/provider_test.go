package server

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/clock"
)

type claims = map[string]any

// fakeProvider is an OpenID Connect provider, with the settings and the store of the nodes that use it.
type fakeProvider struct {
	t       *testing.T
	url     string
	clock   *clock.Manual
	options auth.Options
	store   auth.Store
	audit   strings.Builder

	// Tests change these only between requests.
	mu       sync.Mutex
	key      string // the ID of the published key
	down     bool
	requests int
	bearer   string               // of the last request for the keys
	userInfo claims               // nil: the endpoint responds with 401
	formOnly bool                 // the client secret is accepted only in the form, instead of only in the header
	codes    map[string][2]string // the PKCE challenge and the ID token
}

func newFakeProvider(t *testing.T) *fakeProvider {
	p := &fakeProvider{t: t, key: "first", clock: clock.NewManual(time.Unix(1.8e9, 0)), store: hooktest.NewStore(), codes: map[string][2]string{}}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.url = server.URL
	p.options = auth.Options{Clock: p.clock, Tokens: []auth.Token{{Name: "local", Hash: fmt.Sprintf("%x", sha256.Sum256([]byte("local"))), Role: auth.Admin}},
		Providers: []auth.Provider{{Issuer: p.url, ClientID: "client", ClientSecret: "s3cret", Audiences: []string{"other", "metrics"}, Mappings: []auth.Mapping{
			{Group: "shop", Role: auth.Editor, Team: "shop", Scope: namespaceScope(t, "shop")},
			{Group: "staff", Role: auth.Read},
			{Subject: "agent", Role: auth.Write},
		}}}}
	return p
}

func namespaceScope(t *testing.T, namespace string) *scope.Scope {
	s, err := scope.Parse([]string{fmt.Sprintf("{namespace=%q}", namespace)})
	require.NoError(t, err)
	return s
}

func privateKey(id string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(id))
	return ed25519.NewKeyFromSeed(seed[:])
}

func (p *fakeProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests++
	w.Header().Set("Content-Type", "application/json")
	switch {
	case p.down:
		w.WriteHeader(http.StatusBadGateway)
	case r.URL.Path == "/keys":
		p.bearer = r.Header.Get("Authorization")
		(&oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: privateKey(p.key).Public(), KeyID: p.key, Algorithm: oidc.EdDSA}}}).ServeHTTP(w, r)
	case r.URL.Path == "/userinfo" && p.userInfo == nil:
		w.WriteHeader(http.StatusUnauthorized)
	case r.URL.Path == "/userinfo":
		_ = json.NewEncoder(w).Encode(p.userInfo)
	case r.URL.Path == "/token":
		code, challenge := p.codes[r.FormValue("code")], sha256.Sum256([]byte(r.FormValue("code_verifier")))
		if _, secret, _ := r.BasicAuth(); p.formOnly && r.FormValue("client_secret") != "s3cret" || !p.formOnly && secret != "s3cret" {
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprint(w, `{"error": "invalid_client"}`)
			return
		}
		if code[0] != base64.RawURLEncoding.EncodeToString(challenge[:]) {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, `{"error": "invalid_grant"}`)
			return
		}
		delete(p.codes, r.FormValue("code"))
		fmt.Fprintf(w, `{"access_token": "a", "id_token": %q}`, code[1])
	default:
		fmt.Fprintf(w, `{"issuer": "%s", "jwks_uri": "%[1]s/keys", "authorization_endpoint": "%[1]s/auth", "token_endpoint": "%[1]s/token", "userinfo_endpoint": "%[1]s/userinfo"}`, p.url)
	}
}

// payload returns valid claims of the user ann, with changes.
func (p *fakeProvider) payload(changes claims) string {
	now := p.clock.Now().Unix()
	all := claims{"iss": p.url, "aud": "metrics", "sub": "u1", "email": "ann@example.org", "groups": []string{"staff"}, "iat": now, "exp": now + 3600}
	maps.Copy(all, changes)
	maps.DeleteFunc(all, func(_ string, v any) bool { return v == nil })
	text, err := json.Marshal(all)
	require.NoError(p.t, err)
	return string(text)
}

func (p *fakeProvider) jwt(key string, changes claims) string {
	return oidctest.SignIDToken(privateKey(key), key, oidc.EdDSA, p.payload(changes))
}

// node returns a server whose external URL is https://here.example/db/.
func (p *fakeProvider) node() *Server {
	s, err := newWithStubs(&Options{ExternalURL: &url.URL{Scheme: "https", Host: "here.example", Path: "/db/"}, Audit: slog.New(slog.NewJSONHandler(&p.audit, nil))})
	require.NoError(p.t, err)
	p.reload(s)
	sessions := auth.NewSessions(p.store, "", p.clock)
	p.t.Cleanup(sessions.Close)
	s.SetSessions(sessions)
	s.mountStubs(respondOK, respondWith("served"))
	return s
}

func (p *fakeProvider) reload(s *Server) {
	o := p.options
	o.Previous = s.auth.Load()
	a, err := auth.New(&o)
	require.NoError(p.t, err)
	require.NoError(p.t, s.SetAuth(a))
}

func (s *Server) withBearer(line, token string) *fasthttp.Response {
	return s.as(line, map[string]string{"Authorization": "Bearer " + token})
}

func requireResponse(t *testing.T, res *fasthttp.Response, code int, text string) {
	t.Helper()
	require.Equal(t, code, res.StatusCode(), "%s", res.Body())
	require.Contains(t, string(res.Body()), text)
}
