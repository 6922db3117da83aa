package server

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
)

// tokensOf lets in who shows the name of a role.
func tokensOf(t *testing.T, roles ...auth.Role) *auth.Authenticator {
	t.Helper()
	o := &auth.Options{}
	for _, r := range roles {
		sum := sha256.Sum256([]byte(r))
		o.Tokens = append(o.Tokens, auth.Token{Name: "a " + string(r), Hash: hex.EncodeToString(sum[:]), Role: r})
	}
	a, err := auth.New(o)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// newGuarded is a server with a token for each role and the sessions of a store.
func newGuarded(t *testing.T, store auth.Store) *Server {
	t.Helper()
	s, err := newWithStubs(&Options{Auth: tokensOf(t, auth.Read, auth.Write, auth.Admin)})
	if err != nil {
		t.Fatal(err)
	}
	k := auth.NewSessions(store, "", nil)
	t.Cleanup(k.Close)
	s.SetSessions(k)
	s.mountStubs(respondOK, fakeAPI)
	return s
}

// as asks with headers; the request line is a method and a path.
func (s *Server) as(line string, headers map[string]string) *fasthttp.Response {
	ctx := &fasthttp.RequestCtx{}
	method, path, _ := strings.Cut(line, " ")
	ctx.Request.Header.SetMethod(method)
	ctx.Request.Header.SetRequestURI(path)
	ctx.Request.Header.SetHost("here.example:9595")
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		ctx.Request.Header.Set(name, headers[name])
	}
	s.handle(ctx)
	return &ctx.Response
}

const home = "http://here.example:9595"

// signInAs returns the cookie of a new session as a browser sends it, and the whole answer.
func (s *Server) signInAs(t *testing.T, role auth.Role, origin, cookie string) (string, *fasthttp.Response) {
	t.Helper()
	res := s.as("POST "+pathSession, map[string]string{"Origin": origin, "Authorization": "Bearer " + string(role), "Cookie": cookie})
	if res.StatusCode() != 200 {
		t.Fatalf("got %d %s", res.StatusCode(), res.Body())
	}
	pair, _, _ := strings.Cut(string(res.Header.Peek("Set-Cookie")), ";")
	return pair, res
}

// TestCookieCountsFromOwnPages: whatever else a browser sends it along with.
func TestCookieCountsFromOwnPages(t *testing.T) {
	s := newGuarded(t, hooktest.NewStore())
	cookie, _ := s.signInAs(t, auth.Admin, home, "")
	for _, c := range []struct {
		why     string
		headers map[string]string
		counts  bool
	}{
		{"the page's script, over plain HTTP", map[string]string{headerPage: "x"}, true},
		{"the page's script", map[string]string{headerPage: "x", "Sec-Fetch-Site": "same-origin"}, true},
		{"a file that the page links to", map[string]string{"Sec-Fetch-Site": "same-origin"}, true},
		{"the page's WebSocket", map[string]string{"Origin": home, "Upgrade": "websocket"}, true},
		{"no page, or another site's image over plain HTTP", nil, false},
		{"a page from another port", map[string]string{"Origin": "http://here.example:3000"}, false},
		{"an image on a page from another port", map[string]string{"Sec-Fetch-Site": "same-site"}, false},
		{"a link elsewhere", map[string]string{"Sec-Fetch-Site": "cross-site", headerPage: "x"}, false},
		{"an address that somebody typed", map[string]string{"Sec-Fetch-Site": "none"}, false},
		{"a file of a user's disk", map[string]string{"Origin": "null", headerPage: "x"}, false},
		{"a page elsewhere that calls itself ours", map[string]string{"Origin": "https://evil.example", headerPage: "x", "Sec-Fetch-Site": "same-origin"}, false},
	} {
		h := maps.Clone(c.headers)
		if h == nil {
			h = map[string]string{}
		}
		h["Cookie"] = "other=1; " + cookie
		for _, path := range []string{"GET /api/v1/query", "GET /api/v1/live", "POST /api/v1/admin/x"} {
			res := s.as(path, h)
			if got := res.StatusCode() != 401 && res.StatusCode() != 403; got != c.counts {
				t.Errorf("%s: %s: got %d", c.why, path, res.StatusCode())
			}
		}
		if got := strings.Contains(string(s.as("GET "+pathSession, h).Body()), "a admin"); got != c.counts {
			t.Errorf("%s: told who it is: %v", c.why, got)
		}
	}
}

// TestCookie: how it is set, by which page.
func TestCookie(t *testing.T) {
	s := newGuarded(t, hooktest.NewStore())
	cookie, res := s.signInAs(t, auth.Read, home, "")
	name, token, _ := strings.Cut(cookie, "=")
	const rest = "; Path=/; Max-Age=2592000; HttpOnly; SameSite=Strict"
	if got := setCookies(res)[0]; got != cookie+rest || !strings.HasPrefix(name, "strandline-") || len(token) < 64 {
		t.Errorf("got %s", got)
	}
	if got := string(res.Header.Peek("Cache-Control")); got != "no-store" {
		t.Errorf("got %s", got)
	}
	again, _ := s.signInAs(t, auth.Read, home, cookie) // which somebody else may have put there
	if !strings.HasPrefix(again, name+"=") || again == cookie {
		t.Errorf("got %s after %s", again, cookie)
	}
	overTLS, res := s.signInAs(t, auth.Read, "https://here.example:9595", "") // by a proxy
	if got := string(res.Header.Peek("Set-Cookie")); !strings.HasPrefix(got, "__Secure-"+name+"=") || !strings.HasSuffix(got, "; HttpOnly; Secure; SameSite=Strict") {
		t.Errorf("got %s", got)
	}
	s.o.TLS = &tls.Config{}
	res = s.as("POST "+pathSession, map[string]string{headerPage: "x", "Authorization": "Bearer read"})
	if got := string(res.Header.Peek("Set-Cookie")); !strings.HasPrefix(got, "__Secure-"+name+"=") || !strings.Contains(got, "; Secure;") {
		t.Errorf("by the server's own TLS: got %s", got)
	}
	for origin, want := range map[string]int{"https://here.example:9595": 200, home: 401} {
		if got := s.as("GET /api/v1/query", map[string]string{"Origin": origin, "Cookie": overTLS}).StatusCode(); got != want {
			t.Errorf("from %s: got %d, want %d", origin, got, want)
		}
	}
}

// TestSignOut: the cookie counts no more, at another node either, and the browser is told to drop it.
func TestSignOut(t *testing.T) {
	store := hooktest.NewStore()
	s, other := newGuarded(t, store), newGuarded(t, store)
	cookie, _ := s.signInAs(t, auth.Read, home, "")
	kept, _ := s.signInAs(t, auth.Read, home, "")
	ask := func(cookie string) []int {
		h := map[string]string{headerPage: "x", "Cookie": cookie}
		return []int{s.as("GET /api/v1/query", h).StatusCode(), other.as("GET /api/v1/query", h).StatusCode()}
	}
	if got := ask(cookie); !slices.Equal(got, []int{200, 200}) {
		t.Errorf("before: %v", got)
	}
	for range 2 { // the second time it is over already
		res := other.as("DELETE "+pathSession, map[string]string{"Origin": home, "Cookie": cookie})
		name, _, _ := strings.Cut(cookie, "=")
		if got := setCookies(res)[0]; res.StatusCode() != 200 || got != name+"=; Path=/; Max-Age=0; HttpOnly; SameSite=Strict" {
			t.Errorf("got %d %s", res.StatusCode(), got)
		}
		if got := ask(cookie); !slices.Equal(got, []int{401, 401}) {
			t.Errorf("after: %v", got)
		}
	}
	if got := ask(kept); !slices.Equal(got, []int{200, 200}) {
		t.Errorf("another session: %v", got)
	}
	store.Fail(func(*model.RecordChange) error { return model.ErrUnavailable })
	res := s.as("DELETE "+pathSession, map[string]string{"Origin": home, "Cookie": kept})
	if res.StatusCode() != 503 || !strings.Contains(string(res.Header.Peek("Set-Cookie")), "Max-Age=0") {
		t.Errorf("without a majority: got %d %s", res.StatusCode(), res.Header.Peek("Set-Cookie"))
	}
}

// TestWhoIsSignedIn: all are told what they may do, and nobody is told about others.
func TestWhoIsSignedIn(t *testing.T) {
	s := newGuarded(t, hooktest.NewStore())
	for shown, want := range map[string]string{
		"": `{"name":"","roles":[],"signedIn":false}`, "Bearer other": `{"name":"","roles":[],"signedIn":false}`,
		"Bearer read":  `{"name":"a read","roles":["read"],"signedIn":false,"userID":"2531528285f38099"}`,
		"Bearer write": `{"name":"a write","roles":["write"],"signedIn":false,"userID":"5fae68a658c33a1d"}`,
		"Bearer admin": `{"name":"a admin","roles":["read","write","editor","admin"],"signedIn":false,"userID":"9baff207063fb3c4"}`,
	} {
		if got := string(s.as("GET "+pathSession, map[string]string{"Authorization": shown}).Body()); got != `{"data":`+want+`,"status":"success"}` {
			t.Errorf("%q: got %s", shown, got)
		}
	}
	_, res := s.signInAs(t, auth.Admin, home, "")
	if got := string(res.Body()); !strings.Contains(got, `"roles":["read","write","editor","admin"],"signedIn":true`) {
		t.Errorf("got %s", got)
	}
	for _, c := range []struct {
		line, role, origin string
		code               int
	}{
		{"POST", "other", home, 401}, {"POST", "", home, 401}, {"POST", "write", home, 403},
		{"POST", "read", "", 403}, {"POST", "read", "https://evil.example", 403}, {"DELETE", "", "https://evil.example", 403}, {"PUT", "read", home, 405},
	} {
		h := map[string]string{"Authorization": "Bearer " + c.role}
		if c.origin != "" {
			h["Origin"] = c.origin
		}
		if res := s.as(c.line+" "+pathSession, h); res.StatusCode() != c.code || len(res.Header.Peek("Set-Cookie")) > 0 || len(res.Header.Peek("WWW-Authenticate")) > 0 {
			t.Errorf("%+v: got %s", c, res)
		}
	}
	if err := s.SetAuth(nil); err != nil {
		t.Fatal(err)
	}
	s.SetHosts([]string{"here.example"})
	if got := string(s.as("GET "+pathSession, nil).Body()); !strings.Contains(got, `"name":"","roles":["read","write","editor","admin"],"signedIn":false`) {
		t.Errorf("where everyone is let in: %s", got)
	}
	if got := s.as("POST "+pathSession, map[string]string{"Origin": home}).StatusCode(); got != 404 {
		t.Errorf("where everyone is let in: got %d", got)
	}
}

// TestAccessOfSessions: who has a live connection is cut off with the session, or the token behind it.
func TestAccessOfSessions(t *testing.T) {
	s := newGuarded(t, hooktest.NewStore())
	var may []func() bool
	s.mountStubs(respondOK, func(ctx *fasthttp.RequestCtx) { may = append(may, s.Access(ctx)) })
	first, _ := s.signInAs(t, auth.Read, home, "")
	second, _ := s.signInAs(t, auth.Read, home, "")
	for _, cookie := range []string{first, second} {
		s.as("GET /api/v1/live", map[string]string{"Origin": home, "Cookie": cookie})
	}
	s.as("GET /api/v1/live", map[string]string{"Authorization": "Bearer read"})
	expect := func(want ...bool) {
		t.Helper()
		var got []bool
		for _, f := range may {
			got = append(got, f())
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	expect(true, true, true)
	s.as("DELETE "+pathSession, map[string]string{"Origin": home, "Cookie": first})
	expect(false, true, true)
	if err := s.SetAuth(tokensOf(t, auth.Admin)); err != nil {
		t.Fatal(err)
	}
	expect(false, false, false)
}

// TestStayingSignedIn: while the server starts, whose storage will tell who has signed in, the page
// is told to wait, and not to ask for a password.
func TestStayingSignedIn(t *testing.T) {
	store := hooktest.NewStore()
	cookie, _ := newGuarded(t, store).signInAs(t, auth.Read, home, "")
	s, err := newWithStubs(&Options{Auth: tokensOf(t, auth.Read)})
	if err != nil {
		t.Fatal(err)
	}
	h := map[string]string{headerPage: "x", "Cookie": cookie}
	for _, path := range []string{"GET /api/v1/query", "GET /api/v1/live", "GET /metrics", "GET " + pathSession} {
		if got := s.as(path, h).StatusCode(); got != 503 {
			t.Errorf("%s: got %d", path, got)
		}
	}
	k := auth.NewSessions(store, "", nil)
	defer k.Close()
	s.SetSessions(k)
	s.mountStubs(respondOK, fakeAPI)
	if got := s.as("GET /api/v1/query", h).StatusCode(); got != 200 {
		t.Errorf("after the restart: got %d", got)
	}
}

// TestCookiesOfOneHost: a browser, which looks at names and paths of cookies and not at ports, stays
// signed in at several servers, and behind a proxy that has them below paths of its own.
func TestCookiesOfOneHost(t *testing.T) {
	shared := hooktest.NewStore()
	var at []string
	for _, store := range []auth.Store{shared, shared, hooktest.NewStore()} { // a cluster of two, and another server
		at = append(at, "http://"+listening(t, newGuarded(t, store)))
	}
	mux := http.NewServeMux()
	for name, to := range map[string]string{"/one": at[0], "/three": at[2]} {
		u, err := url.Parse(to)
		if err != nil {
			t.Fatal(err)
		}
		mux.Handle(name+"/", http.StripPrefix(name, &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(u); r.Out.Host = r.In.Host }}))
	}
	proxy := httptest.NewServer(mux)
	defer proxy.Close()
	proxy.URL = strings.Replace(proxy.URL, "127.0.0.1", "localhost", 1) // a cookie for / would also be sent to the proxy's paths
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	browser := &http.Client{Jar: jar}
	ask := func(method, base, token string) string {
		t.Helper()
		prefix := strings.TrimPrefix(base, proxy.URL)
		if prefix == base {
			prefix = ""
		}
		req, err := http.NewRequestWithContext(t.Context(), method, base+pathSession+"?cookie_path="+prefix+"/", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set(headerPage, "x")
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
		res, err := browser.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(body), `"name":"`)
		name, _, _ := strings.Cut(rest, `"`)
		return name
	}
	expect := func(what string, want map[string]string) {
		t.Helper()
		for base, name := range want {
			if got := ask("GET", base, ""); got != name {
				t.Errorf("%s: at %s: got %q, want %q", what, base, got, name)
			}
		}
	}
	ask("POST", at[0], "read")
	expect("signed in at one node", map[string]string{at[0]: "a read", at[1]: "a read", at[2]: "", proxy.URL + "/one": ""})
	ask("POST", at[2], "admin")
	ask("POST", proxy.URL+"/one", "admin")
	expect("signed in elsewhere too", map[string]string{at[0]: "a read", at[1]: "a read", at[2]: "a admin", proxy.URL + "/one": "a admin", proxy.URL + "/three": ""})
	ask("DELETE", proxy.URL+"/one", "")
	ask("DELETE", at[1], "")
	expect("signed out", map[string]string{at[0]: "", at[1]: "", at[2]: "a admin", proxy.URL + "/one": ""})
}

// TestSessionsAreInTheAuditLog, and their tokens are not.
func TestSessionsAreInTheAuditLog(t *testing.T) {
	var audit strings.Builder
	s := newGuarded(t, hooktest.NewStore())
	s.o.Audit = slog.New(slog.NewTextHandler(&audit, nil))
	cookie, _ := s.signInAs(t, auth.Read, home, "")
	s.as("POST "+pathSession, map[string]string{"Origin": home, "Authorization": "Bearer s3cret"})
	s.as("DELETE "+pathSession, map[string]string{"Origin": home, "Cookie": cookie})
	log := audit.String()
	for _, want := range []string{`msg="signed in" name="a read"`, `msg=denied method=POST`, `msg="signed out" name="a read"`} {
		if !strings.Contains(log, want) {
			t.Errorf("%s is missing in %s", want, log)
		}
	}
	if _, token, _ := strings.Cut(cookie, "="); strings.Contains(log, token) || strings.Contains(log, "s3cret") {
		t.Errorf("a secret is in %s", log)
	}
}
