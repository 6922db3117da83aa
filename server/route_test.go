package server

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
)

// serverWithRoles returns a server that has one token per role. The token is the name of the role.
func serverWithRoles(t *testing.T) *Server {
	t.Helper()
	var tokens []auth.Token
	for _, r := range []auth.Role{auth.Read, auth.Write, auth.Admin} {
		sum := sha256.Sum256([]byte(r))
		tokens = append(tokens, auth.Token{Name: string(r), Hash: hex.EncodeToString(sum[:]), Role: r})
	}
	a, err := auth.New(&auth.Options{Tokens: tokens})
	if err != nil {
		t.Fatal(err)
	}
	s, err := newWithStubs(&Options{Auth: a})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// access is what the server's stages use of a route.
type access struct {
	Group           string
	Role            auth.Role
	Admission       api.Admission
	RawBody, Scoped bool
}

func (s *Server) routeOf(method, path string) access {
	var u fasthttp.URI
	u.SetPath(path)
	r := s.findRoute(method, &u)
	return access{r.Group, r.Role, r.Admission, r.HasRawBody(), r.Scoped}
}

// statusByRole returns the status codes of a request without credentials and as read, write and admin.
func (s *Server) statusByRole(request string) (codes [4]int) {
	for i, token := range []string{"", "read", "write", "admin"} {
		codes[i] = s.as(request, map[string]string{"Authorization": "Bearer " + token}).StatusCode()
	}
	return codes
}

func respondWith(body string) fasthttp.RequestHandler {
	return func(rc *fasthttp.RequestCtx) { rc.SetBodyString(body) }
}

func TestRoutesKeepReleasedRoles(t *testing.T) {
	text, err := os.ReadFile("testdata/released-roles.txt")
	if err != nil {
		t.Fatal(err)
	}
	s := serverWithRoles(t)
	for _, line := range strings.Split(strings.TrimSpace(string(text)), "\n")[1:] {
		f := strings.Fields(line)
		for method, want := range map[string]string{"GET": f[2], "HEAD": f[3], "POST": f[3], "PUT": f[3], "DELETE": f[3], "OPTIONS": f[3], "PATCH": f[3]} {
			if want == string(auth.Admin) && (f[1] == "alerts" || f[1] == "dashboards") {
				want = string(auth.Editor) // The only released role that includes it is admin.
			}
			if r := s.routeOf(method, f[0]); r.Group != f[1] || string(r.Role) != want {
				t.Errorf("%s %s: got %+v, want the label %s and the role %s", method, f[0], r, f[1], want)
			}
		}
	}
}

// TestQueryPathIsShared checks that /query is both a public view and an InfluxDB write route.
func TestQueryPathIsShared(t *testing.T) {
	s, view := serverWithRoles(t), access{Group: groupPage, Role: api.Public, Admission: api.Unqueued}
	for method, want := range map[string]access{"GET": view, "HEAD": view, "POST": {"write", auth.Write, api.Unqueued, false, true}} {
		if got := s.routeOf(method, "/query"); got != want {
			t.Errorf("%s: got %v, want %v", method, got, want)
		}
	}
}

func TestUnlistedPathIsNotFound(t *testing.T) {
	for state, mount := range map[string]func(*Server){
		"starting": func(*Server) {},
		"opening":  func(s *Server) { require.NoError(t, s.MountWriteFeatures(writeStubs{})) },
		"mounted":  func(s *Server) { s.mountStubs(respondOK, respondOK) },
	} {
		s := serverWithRoles(t)
		mount(s)
		for _, path := range []string{"/x", "/api/v1/", "/api/v1/none", "/api/v1/query/", "/api/v1/admin/none", "/api/v1/import/x", "/api/v1/otlp/v1/logs",
			"/api/v1/label/a/b/values", "/api/v1/label/values", "/api/v1/dashboardsx"} {
			for _, method := range []string{"GET ", "POST "} {
				if got := s.statusByRole(method + path); got != [4]int{404, 404, 404, 404} {
					t.Errorf("%s: %s%s: got %v", state, method, path, got)
				}
			}
		}
	}
}

func TestCrossSitePostToUnlistedPathIsDenied(t *testing.T) {
	res := serverWithRoles(t).as("POST /x", map[string]string{"Origin": "https://other.example"})
	if res.StatusCode() != 403 {
		t.Errorf("got %d, want 403", res.StatusCode())
	}
}

func TestNoRouteIsShadowed(t *testing.T) {
	s := serverWithRoles(t)
	placeholder := regexp.MustCompile(`\{\w+\}`)
	for _, r := range s.Routes() {
		for _, method := range r.Methods {
			found := s.table.Find(method, placeholder.ReplaceAllString(r.Path, "x"))
			require.Same(t, s.table.Declared(&r), found.Route, "%s %s", method, r.Path)
		}
	}
}

func TestAliasesHaveTheRouteOfTheirOriginal(t *testing.T) {
	s := serverWithRoles(t)
	for alias, original := range map[string]string{
		"/api/v1/push": "/api/v1/write", "/api/v1/receive": "/api/v1/write", "/otlp/v1/metrics": "/api/v1/otlp/v1/metrics",
		"/v1/metrics": "/api/v1/otlp/v1/metrics", "/opentelemetry/v1/metrics": "/api/v1/otlp/v1/metrics",
		"/influx/write": "/write", "/influx/api/v2/write": "/api/v2/write", "/api/v3/write_lp": "/api/v2/write", "/influx/query": "/query",
	} {
		if got, want := s.routeOf("POST", alias), s.routeOf("POST", original); got != want {
			t.Errorf("%s: got %+v, want %+v", alias, got, want)
		}
	}
}
