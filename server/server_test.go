package server

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
)

func TestEveryRouteAgainstEveryRole(t *testing.T) {
	var tokens []auth.Token
	for _, r := range []auth.Role{auth.Read, auth.Write, auth.Admin} {
		sum := sha256.Sum256([]byte(r))
		tokens = append(tokens, auth.Token{Name: string(r), Hash: hex.EncodeToString(sum[:]), Role: r})
	}
	a, err := auth.New(&auth.Options{Tokens: tokens})
	if err != nil {
		t.Fatal(err)
	}
	s, err := newWithStubs(&Options{Auth: a, Metrics: func(*fasthttp.RequestCtx) {}})
	if err != nil {
		t.Fatal(err)
	}
	s.mountStubs(respondOK, fakeAPI)
	for path, want := range map[string][4]int{ // none, read, write, admin
		"/-/healthy":                 {200, 200, 200, 200},
		"/-/ready":                   {200, 200, 200, 200},
		"/health":                    {200, 200, 200, 200},
		"/ping":                      {204, 204, 204, 204},
		"/api/v1/write":              {401, 403, 200, 200},
		"/api/v1/query":              {401, 200, 403, 200},
		"/api/v1/live":               {401, 200, 403, 200},
		"/api/v1/session":            {200, 200, 200, 200},
		"/metrics":                   {401, 200, 403, 200},
		"/api/v1/metrics/realtime":   {401, 404, 403, 404},
		"/api/v1/metrics/historical": {401, 404, 403, 404},
		"/api/v1/slo":                {401, 404, 403, 404},
		"/api/v1/panic":              {401, 500, 403, 500},
		"/api/v1/admin/x":            {401, 403, 403, 404},
		"/debug/pprof/profile":       {401, 403, 403, 0}, // to admins it answers, for seconds
		"/":                          {200, 200, 200, 200},
		"/graph?g0.expr=up":          {200, 200, 200, 200},
		"/query?g0.expr=up":          {200, 200, 200, 200},
		"/licences.txt":              {200, 200, 200, 200},
		"/assets/none.js":            {404, 404, 404, 404},
		"/none":                      {404, 404, 404, 404},
		"POST /":                     {404, 404, 404, 404},

		"/api/v1/status/active_queries":         {401, 404, 403, 404},
		"POST /api/v1/admin/kill_query":         {401, 403, 403, 404},
		"/api/v1/alerts/subscribe":              {401, 404, 403, 404},
		"/api/v1/alerts/subscribe/x":            {401, 404, 403, 404},
		"/api/v1/silences":                      {401, 404, 403, 404},
		"POST /api/v1/silences":                 {401, 403, 403, 404},
		"DELETE /api/v1/silences/x":             {401, 403, 403, 404},
		"POST /api/v1/alerts/subscribe":         {401, 403, 403, 404},
		"DELETE /api/v1/alerts/subscribe/x":     {401, 403, 403, 404},
		"DELETE /api/v1/alerts//subscribe/x":    {401, 403, 403, 404},
		"DELETE /api/v1/x/../alerts/subscribe/": {401, 403, 403, 404},
	} {
		for i, role := range []string{"", "read", "write", "admin"} {
			if want[i] == 0 {
				continue
			}
			ctx := &fasthttp.RequestCtx{}
			method, uri, given := strings.Cut(path, " ")
			if !given {
				method, uri = "GET", path
			}
			ctx.Request.Header.SetMethod(method)
			ctx.Request.SetRequestURI(uri)
			ctx.Request.Header.Set("Authorization", "Bearer "+role)
			s.handle(ctx)
			if got := ctx.Response.StatusCode(); got != want[i] {
				t.Errorf("%s as %q: got %d, want %d", path, role, got, want[i])
			}
		}
	}
}

// TestChallenge: a browser must not cover the page with its own dialog for a password.
func TestChallenge(t *testing.T) {
	a, err := auth.New(&auth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s, err := newWithStubs(&Options{Auth: a})
	if err != nil {
		t.Fatal(err)
	}
	s.mountStubs(respondOK, fakeAPI)
	for header, want := range map[string]string{
		"": `Basic realm="strandline"`, "Sec-Fetch-Mode: navigate": `Basic realm="strandline"`,
		"Sec-Fetch-Mode: cors": "", "Sec-Fetch-Mode: same-origin": "", "Origin: " + home: "", headerPage + ": x": "", // browsers name no mode over plain HTTP
	} {
		name, value, _ := strings.Cut(header, ": ")
		res := s.as("GET /api/v1/query", map[string]string{name: value})
		if got := string(res.Header.Peek("WWW-Authenticate")); res.StatusCode() != 401 || got != want {
			t.Errorf("%q: got %d %s, want %s", header, res.StatusCode(), got, want)
		}
	}
}

func TestRefusesOpenListener(t *testing.T) {
	ln, err := net.Listen("tcp", "0.0.0.0:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	s, err := newWithStubs(nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Serve(ln); !errors.Is(err, ErrOpenListener) {
		t.Fatalf("got %v", err)
	}
}

func TestAnswers503UntilMounted(t *testing.T) {
	s, err := newWithStubs(nil)
	if err != nil {
		t.Fatal(err)
	}
	get := func(path string) int {
		ctx := &fasthttp.RequestCtx{}
		ctx.Request.SetRequestURI(path)
		s.handle(ctx)
		return ctx.Response.StatusCode()
	}
	check := func(ready int) {
		t.Helper()
		for path, want := range map[string]int{"/-/healthy": 200, "/-/ready": ready, "/api/v1/write": ready, "/api/v1/query": ready} {
			if got := get(path); got != want {
				t.Errorf("%s: got %d, want %d", path, got, want)
			}
		}
	}
	check(503)
	s.mountStubs(respondOK, fakeAPI)
	check(200)
	s.Unmount()
	check(503)
}

func TestAuthIsReplacedButNotGivenUpInTheOpen(t *testing.T) {
	a, err := auth.New(&auth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s, err := newWithStubs(&Options{Auth: a})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.SetAuth(nil); err != nil {
		t.Fatalf("behind loopback: %v", err)
	}
	s.exposed.Store(true)
	if err := s.SetAuth(nil); !errors.Is(err, ErrOpenListener) {
		t.Fatalf("in the open: %v", err)
	}
	if err := s.SetAuth(a); err != nil || s.auth.Load() != a {
		t.Fatalf("in the open, to another: %v", err)
	}
}

// TestForeignPagesChangeNothing: a browser would send the user's credentials along.
func TestForeignPagesChangeNothing(t *testing.T) {
	var audit strings.Builder
	s, err := newWithStubs(&Options{Hosts: []string{"here.example"}, Audit: slog.New(slog.NewTextHandler(&audit, nil))})
	if err != nil {
		t.Fatal(err)
	}
	s.mountStubs(respondOK, fakeAPI)
	denied := 0
	for origin, ok := range map[string]bool{
		"": true, "http://here.example:9595": true, "https://HERE.example:9595": true,
		"http://here.example": false, "https://evil.example": false, "null": false, "http://here.example:9595.evil.example": false, "::": false,
	} {
		for path, changes := range map[string]bool{
			"POST /api/v1/write": true, "POST /api/v1/admin/x": true, "POST /api/v1/alerts/subscribe": true, "DELETE /api/v1/alerts/subscribe/x": true,
			"GET /api/v1/alerts/subscribe": false, "POST /api/v1/query": false, "OPTIONS /api/v1/write": false,
		} {
			ctx := &fasthttp.RequestCtx{}
			method, uri, _ := strings.Cut(path, " ")
			ctx.Request.Header.SetMethod(method)
			ctx.Request.Header.SetRequestURI(uri)
			ctx.Request.Header.SetHost("here.example:9595")
			if origin != "" {
				ctx.Request.Header.Set("Origin", origin)
			}
			s.handle(ctx)
			if got := ctx.Response.StatusCode(); (got == 403) != (changes && !ok) {
				t.Errorf("%s of a page from %q: got %d", path, origin, got)
			} else if got == 403 {
				denied++
			}
		}
	}
	if got := strings.Count(audit.String(), "msg=denied"); got != denied || denied == 0 {
		t.Errorf("%d denials are in the log, want %d", got, denied)
	}
}

func TestBadOptionsAreAllReported(t *testing.T) {
	_, err := newWithStubs(&Options{MaxBody: -1, MaxConns: -1})
	if !errors.Is(err, ErrBadOptions) || !strings.Contains(err.Error(), "MaxBody") || !strings.Contains(err.Error(), "MaxConns") {
		t.Fatalf("got %v", err)
	}
}
