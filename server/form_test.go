package server

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
)

// echo answers with the parameters of a form.
func echo(ctx *fasthttp.RequestCtx) {
	for k, v := range ctx.PostArgs().All() {
		ctx.Write([]byte(string(k) + "=" + string(v) + ";"))
	}
}

// TestForms: a form in parts is as good as any other, and what can't be read of one is said.
func TestForms(t *testing.T) {
	s, err := newWithStubs(nil)
	if err != nil {
		t.Fatal(err)
	}
	s.mountStubs(respondOK, echo)
	base := listening(t, s)
	part := func(head, value string) string {
		return "--b\r\nContent-Disposition: form-data; " + head + "\r\n\r\n" + value + "\r\n"
	}
	const kind = "multipart/form-data; boundary=b"
	for _, c := range []struct{ kind, body, want string }{
		{"application/x-www-form-urlencoded", "match[]=up&b=%2B", "match[]=up;b=+;"},
		{kind, part(`name="match[]"`, "up") + part(`name="match[]"`, "a\r\nb") + "--b--\r\n", "match[]=up;match[]=a\r\nb;"},
		{strings.ToUpper(kind[:10]) + kind[10:], part(`name=b`, "") + "--b--", "b=;"},
		{kind, part(`name="query"; filename="x"`, "up") + "--b--", `invalid multipart form: \"query\" is a file`},
		{kind, part(`name="query"`, "up"), "invalid multipart form"},
		{kind, strings.Repeat(part(`name=a`, ""), maxParameters+1) + "--b--", "at most 10000 parameters"},
		{"application/x-www-form-urlencoded", strings.Repeat("a=&", maxParameters), "at most 10000 parameters"},
		{"application/x-www-form-urlencoded; charset", strings.Repeat("a=&", maxParameters), "at most 10000 parameters"},
		{"Application/X-WWW-Form-URLEncoded-x", strings.Repeat("a=&", maxParameters), "at most 10000 parameters"},
		{"application/x-www-form-urlencoded; charset", "a=b", "a=b;"},
		{kind + "; charset", part(`name=a`, "b") + "--b--", "invalid multipart form: Content-Type"},
		{"text/plain", "a=b", ""},
	} {
		res, err := http.Post("http://"+base+"/api/v1/labels", c.kind, strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if ok := res.StatusCode == 200; err != nil || !strings.Contains(string(body), c.want) || ok && string(body) != c.want {
			t.Errorf("%s %.80q: got %s %s", c.kind, c.body, res.Status, body)
		}
	}
}

func TestParameterLimitAppliesOnlyToForms(t *testing.T) {
	base := listening(t, serverWithBudget(t, nil, func(*fasthttp.RequestCtx) {}))
	body := strings.Repeat(`m{url="/?a&b"} 1`+"\n", maxParameters)
	for path, want := range map[string]int{"/api/v1/import": 200, "/write": 200, "/metrics/job/a": 200, "/api/v1/dashboards/import": 200,
		"/query": 400, "/api/v1/query": 400, "/api/v1/x": 400} {
		res, err := http.Post("http://"+base+path, "application/x-www-form-urlencoded", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if res.Body.Close(); res.StatusCode != want {
			t.Errorf("%s: got %s, want %d", path, res.Status, want)
		}
	}
}

// TestInfluxToken: a client of InfluxDB shows a token under another name.
func TestInfluxToken(t *testing.T) {
	sum := sha256.Sum256([]byte("secret"))
	a, err := auth.New(&auth.Options{Tokens: []auth.Token{{Name: "x", Hash: hex.EncodeToString(sum[:]), Role: auth.Write}}})
	if err != nil {
		t.Fatal(err)
	}
	s, err := newWithStubs(&Options{Auth: a})
	if err != nil {
		t.Fatal(err)
	}
	s.mountStubs(respondOK, echo)
	for shown, want := range map[string]int{"Token secret": 200, "Token other": 401, "Bearer secret": 200} {
		ctx := &fasthttp.RequestCtx{}
		ctx.Request.Header.SetMethod("POST")
		ctx.Request.SetRequestURI("/api/v2/write")
		ctx.Request.Header.Set("Authorization", shown)
		s.handle(ctx)
		if got := ctx.Response.StatusCode(); got != want {
			t.Errorf("%s: %d", shown, got)
		}
	}
}

// TestSilence: a connection on which nothing was sent is closed without a word, since a client
// might take one for the answer to its next request.
//
//tier:long
func TestSilence(t *testing.T) {
	s, err := newWithStubs(nil)
	if err != nil {
		t.Fatal(err)
	}
	s.http.ReadTimeout = 2 * time.Second // The client must be able to send its bytes on a busy machine.
	s.mountStubs(respondOK, echo)
	base := listening(t, s)
	for sent, want := range map[string]string{"": "", "GET / HT": "HTTP/1.1 503"} {
		c, err := net.Dial("tcp", base)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(c, sent); err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(c)
		if err != nil || !strings.HasPrefix(string(got), want) || want == "" && len(got) > 0 {
			t.Errorf("%q is answered with %q %v", sent, got, err)
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestCrossOrigin: a browser learns which pages may read, before it has shown credentials.
func TestCrossOrigin(t *testing.T) {
	a, err := auth.New(&auth.Options{Tokens: []auth.Token{{Name: "x", Hash: strings.Repeat("ab", 32), Role: auth.Read}}})
	if err != nil {
		t.Fatal(err)
	}
	s, err := newWithStubs(&Options{Auth: a})
	if err != nil {
		t.Fatal(err)
	}
	s.mountStubs(respondOK, echo)
	s.SetOrigins(Origins{Read: regexp.MustCompile(`^(?:https://.*[.]a)$`), Live: []string{"https://live.b"}})
	for _, c := range []struct {
		method, path, origin string
		code                 int
		allowed              bool
	}{
		{"OPTIONS", "/api/v1/query", "https://x.a", 204, true}, {"GET", "/api/v1/query", "https://x.a", 401, true},
		{"OPTIONS", "/api/v1/query", "https://x.b", 401, false}, {"OPTIONS", "/api/v1/query", "", 401, false},
		{"OPTIONS", "/api/v1/query", "https://live.b", 401, false}, {"OPTIONS", "/api/v1/live/sse", "https://live.b", 204, true},
	} {
		ctx := &fasthttp.RequestCtx{}
		ctx.Request.Header.SetMethod(c.method)
		ctx.Request.SetRequestURI(c.path)
		if c.origin != "" {
			ctx.Request.Header.Set("Origin", c.origin)
		}
		s.handle(ctx)
		h := &ctx.Response.Header
		want := ""
		if c.allowed {
			want = c.origin
		}
		if got := string(h.Peek("Access-Control-Allow-Origin")); got != want || h.StatusCode() != c.code || string(h.Peek("Vary")) != "Origin" {
			t.Errorf("%+v: got %d, allowed %q", c, h.StatusCode(), got)
		}
		for _, name := range strings.Fields("Authorization Content-Type Last-Event-ID X-Scope-OrgID THANOS-TENANT X-Prom-Label-Policy") {
			if c.allowed && !strings.Contains(string(h.Peek("Access-Control-Allow-Headers")), name) {
				t.Errorf("%+v: %s is not allowed: %s", c, name, h)
			}
		}
	}
}
