package server

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
)

// targetRecorder records the host and the path of the last request.
type targetRecorder struct{ last atomic.Pointer[string] }

func (r *targetRecorder) Handle(rc *fasthttp.RequestCtx) {
	r.last.Store(new(string(rc.Host()) + " " + string(rc.Path())))
}

// listening serves on loopback until the test ends, and returns the address.
func listening(t testing.TB, s *Server) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(ln) }()
	t.Cleanup(func() {
		if err := s.Shutdown(t.Context()); err != nil && t.Context().Err() == nil {
			t.Error(err)
		}
		_ = ln.Close() // Shutdown misses it if Serve has not started yet
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return ln.Addr().String()
}

// exchange sends a request as it is written and returns the status of the answer.
func exchange(t *testing.T, addr, request string) int {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, request); err != nil {
		t.Fatal(err)
	}
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatalf("%.100q: %v", request, err)
	}
	return res.StatusCode
}

// TestOneHostAndPath requires that no route takes its host from a path, and that additional leading slashes do not
// change a path.
//
//tier:long
func TestOneHostAndPath(t *testing.T) {
	s, err := newWithStubs(&Options{Hosts: []string{"here.example"}, Metrics: func(*fasthttp.RequestCtx) {}})
	if err != nil {
		t.Fatal(err)
	}
	handler := &targetRecorder{}
	s.mountStubs(respondOK, handler.Handle)
	addr := listening(t, s)
	paths := []string{"/x"}
	for _, r := range s.Routes() {
		if strings.HasSuffix(r.Path, "/") {
			r.Path += "x"
		}
		paths = append(paths, strings.NewReplacer("{", "", "}", "").Replace(r.Path))
	}
	for _, path := range paths {
		for _, method := range []string{"GET", "POST"} {
			ask := func(format, head string) int {
				handler.last.Store(nil)
				line := strings.ReplaceAll(format, "PATH", path)
				code := exchange(t, addr, fmt.Sprintf("%s %s\r\nConnection: close\r\n%s\r\n", method, line, head))
				if got := handler.last.Load(); got != nil && *got != "here.example "+path {
					t.Errorf("%s %s, %q: taken for %s", method, line, head, *got)
				}
				return code
			}
			own := ask("PATH HTTP/1.1", "Host: here.example\r\n")
			if path == pathOriginCheck { // Its response depends on the Origin header.
				own = ask("PATH HTTP/1.1", "Host: here.example\r\nOrigin: http://here.example\r\n")
			}
			for _, line := range []string{"/PATH HTTP/1.1", "//PATH?x=:// HTTP/1.1", "PATH?x=:// HTTP/1.0", "http://here.examplePATH HTTP/1.1"} {
				if got := ask(line, "Host: here.example\r\nOrigin: http://here.example\r\n"); got != own {
					t.Errorf("%s %s of %s: got %d, want %d", method, line, path, got, own)
				}
			}
			wrongHost := 421
			if s.routeOf(method, path).Role == "write" {
				wrongHost = 503
			}
			changes := method == "POST" && s.routeOf(method, path).Role != "read" && s.routeOf(method, path).Role != api.Public
			for _, line := range []string{"//evil.examplePATH?x=:// HTTP/1.1", "//evil.examplePATH HTTP/1.0", "http://evil.examplePATH HTTP/1.1", "PATH HTTP/1.1"} {
				got := ask(line, "Host: here.example\r\nOrigin: https://evil.example\r\n")
				if changes && got != 403 && got != wrongHost {
					t.Errorf("%s %s of a page elsewhere, %s: got %d", method, line, path, got)
				}
			}
			closed := s.routeOf(method, path).Group != groupHealth
			for _, host := range []string{"", "Host: evil.example\r\n"} {
				if got := ask("//here.examplePATH?x=:// HTTP/1.0", host); got != 421 && closed {
					t.Errorf("%s with a host in the path and %q, %s: got %d", method, host, path, got)
				}
			}
			if got := ask("PATH HTTP/1.1", "Host: here.example\r\nHost: evil.example\r\n"); got != 400 {
				t.Errorf("%s %s with two Hosts: got %d", method, path, got)
			}
		}
	}
}

// TestAbsoluteTarget requires that the host of an absolute target replaces the Host header, in short and long heads,
// and that the list of hosts and the origin check apply to it.
func TestAbsoluteTarget(t *testing.T) {
	s, err := newWithStubs(&Options{Hosts: []string{"here.example"}})
	require.NoError(t, err)
	handler := &targetRecorder{}
	s.mountStubs(respondOK, handler.Handle)
	addr := listening(t, s)

	const path = "/api/v1/admin/x"
	cases := []struct {
		target, host, origin string
		status               int
	}{
		{"here.example", "here.example", "http://here.example", http.StatusOK},
		{"here.example:80", "here.example", "http://here.example", http.StatusOK},
		{"here.example", "evil.example", "http://here.example", http.StatusOK},
		{"here.example", "evil.example", "http://evil.example", http.StatusForbidden},
		{"evil.example", "here.example", "http://here.example", http.StatusMisdirectedRequest},
		{"evil.example", "here.example", "http://evil.example", http.StatusMisdirectedRequest},
	}
	for _, padding := range []int{1, 2 * headBuffer} {
		for _, c := range cases {
			handler.last.Store(nil)
			request := fmt.Sprintf("POST http://%s%s HTTP/1.1\r\nHost: %s\r\nOrigin: %s\r\nX-Padding: %s\r\nConnection: close\r\n\r\n",
				c.target, path, c.host, c.origin, strings.Repeat("x", padding))

			require.Equal(t, c.status, exchange(t, addr, request), "%+v, padding %d", c, padding)
			if c.status == http.StatusOK {
				require.Equal(t, c.target+" "+path, *handler.last.Load())
			} else {
				require.Nil(t, handler.last.Load())
			}
		}
	}
}

// TestBelowAPath: a proxy may pass requests on as they are, or without the path that ExternalURL ends
// with, and with a Host of its own.
func TestBelowAPath(t *testing.T) {
	for external, asked := range map[string]map[string]string{
		"https://out.example/db/": {
			"/db/": "200", "/db/?a=b": "200", "/db/graph?g0.expr=up": "200", "/db/api/v1/x?a=/db/": "/api/v1/x", "/db//api/v1/x": "/api/v1/x", "/db/licences.txt": "200",
			"/": "200", "/graph": "200", "/api/v1/x": "/api/v1/x", "/db": "302 /db/", "/dba": "404", "/db/none": "404", "/db/db/": "404",
		},
		"https://out.example/api": { // which the server's own paths begin with too
			"/api/": "200", "/api/api/v1/x": "/api/v1/x", "/api/v1/x": "/api/v1/x", "/api": "302 /api/",
		},
		"https://out.example": {"/": "200", "/db/": "404", "/api/v1/x": "/api/v1/x"},
	} {
		u, err := url.Parse(external)
		if err != nil {
			t.Fatal(err)
		}
		s, err := newWithStubs(&Options{ExternalURL: u, Hosts: []string{"here.example"}})
		if err != nil {
			t.Fatal(err)
		}
		handler := &targetRecorder{}
		s.mountStubs(respondOK, handler.Handle)
		base := "http://" + listening(t, s)
		client := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
		for path, want := range asked {
			handler.last.Store(nil)
			res, err := client.Get(base + path)
			if err != nil {
				t.Fatal(err)
			}
			_ = res.Body.Close() // nothing of it is read
			got := strings.TrimSpace(fmt.Sprint(res.StatusCode, " ", res.Header.Get("Location")))
			if p := handler.last.Load(); p != nil {
				_, got, _ = strings.Cut(*p, " ")
			}
			if got != want {
				t.Errorf("%s at %s: got %s, want %s", path, external, got, want)
			}
		}
		for origin, want := range map[string]int{"https://out.example": 200, "http://out.example": 403, "https://evil.example": 403} {
			if got := s.as("POST /api/v1/admin/x", map[string]string{"Origin": origin}).StatusCode(); got != want {
				t.Errorf("a page of %s at %s: got %d, want %d", origin, external, got, want)
			}
		}
	}
}
