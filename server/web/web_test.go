package web

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

// maxLoadBytes limits the compressed size of the first page with its files, and that of each file that is loaded on demand.
const maxLoadBytes = 140 << 10

func get(t *testing.T, p *Page, path, encoding string) *fasthttp.Response {
	t.Helper()
	ctx := &fasthttp.RequestCtx{}
	ctx.Request.SetRequestURI(path)
	ctx.Request.Header.Set("Accept-Encoding", encoding)
	if !p.Handle(ctx) {
		t.Fatalf("%s is not there", path)
	}
	return &ctx.Response
}

func newPage(t *testing.T) *Page {
	t.Helper()
	p, err := New()
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// TestPage: each answer has a nonce of its own, in the page and in the policy.
func TestPage(t *testing.T) {
	p := newPage(t)
	nonces := map[string]bool{}
	for _, path := range []string{"/", "/graph?g0.expr=up&g0.tab=1", "/query?g0.expr=up"} {
		res := get(t, p, path, "gzip")
		policy := string(res.Header.Peek("Content-Security-Policy"))
		m := regexp.MustCompile(`^default-src 'none'; script-src 'self'; style-src 'self' 'nonce-([^']{20,})'; img-src 'self' data:; connect-src 'self'; require-trusted-types-for 'script';`).FindStringSubmatch(policy)
		if m == nil {
			t.Fatalf("%s: the policy is %q", path, policy)
		}
		if n := strings.Count(string(res.Body()), `nonce="`+m[1]+`"`); n != 1 || nonces[m[1]] {
			t.Errorf("%s: the nonce %s is there %d times, and was before: %v", path, m[1], n, nonces[m[1]])
		}
		nonces[m[1]] = true
		if cache, kind := string(res.Header.Peek("Cache-Control")), string(res.Header.ContentType()); cache != "no-store" || kind != "text/html; charset=utf-8" {
			t.Errorf("%s: %s, %s", path, cache, kind)
		}
	}
}

// TestFiles checks the size, the type and the compression of the files that the page refers to.
func TestFiles(t *testing.T) {
	p := newPage(t)
	page := string(get(t, p, "/", "").Body())
	sum := len(page)
	kinds := map[string]string{".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", ".svg": "image/svg+xml"}
	named := regexp.MustCompile(`(?:src|href)="([^"]+?(\.\w+))"`).FindAllStringSubmatch(page, -1)
	if len(named) != len(kinds) {
		t.Fatalf("the page names %q", named)
	}
	for _, m := range named {
		plain, packed := get(t, p, m[1], ""), get(t, p, m[1], "gzip")
		r, err := gzip.NewReader(bytes.NewReader(packed.Body()))
		if err != nil {
			t.Fatal(err)
		}
		if b, err := io.ReadAll(r); err != nil || !bytes.Equal(b, plain.Body()) || len(b) == 0 {
			t.Errorf("%s: compressed it is another one (%v)", m[1], err)
		}
		if kind, cache := string(packed.Header.ContentType()), string(packed.Header.Peek("Cache-Control")); kind != kinds[m[2]] || cache != forever {
			t.Errorf("%s: %s, %s", m[1], kind, cache)
		}
		sum += len(packed.Body())
	}
	if sum > maxLoadBytes {
		t.Errorf("the first page has %d bytes, more than %d; load more of it on demand", sum, maxLoadBytes)
	}

	for path, f := range p.files {
		if size := len(f.packed()); size > maxLoadBytes {
			t.Errorf("%s has %d bytes, more than %d; split it", path, size, maxLoadBytes)
		}
	}

	if text := get(t, p, "/licences.txt", "").Body(); !bytes.Contains(text, []byte("uplot")) || !bytes.Contains(text, []byte("Apache License")) {
		t.Error("licences are missing")
	}
}

func TestClientIsSmallAndSelfContained(t *testing.T) {
	const maxBytes = 8 << 10
	p := newPage(t)
	if size := len(get(t, p, clientPath, "gzip").Body()); size > maxBytes {
		t.Errorf("the compressed client has %d bytes, more than %d", size, maxBytes)
	}
	for _, name := range []string{"dist/client/client.js", "dist/client/client.d.ts"} {
		text, err := dist.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if regexp.MustCompile(`\bimport\b|\bfrom ?["']`).Match(text) || !bytes.Contains(text, []byte("createClient")) {
			t.Errorf("%s must export createClient and import nothing", name)
		}
	}
}

func TestNoOtherPaths(t *testing.T) {
	p := newPage(t)
	for _, path := range []string{"/index.html", "/assets/", "/assets/none.js", "/graph/", "/web.go", "/client/client.js", "/client/client.d.ts", "/api/v1/query"} {
		ctx := &fasthttp.RequestCtx{}
		ctx.Request.SetRequestURI(path)
		if p.Handle(ctx) {
			t.Errorf("%s is answered", path)
		}
	}
}

// TestEveryViewIsServed checks that the URL of each view works when it is reloaded or shared.
func TestEveryViewIsServed(t *testing.T) {
	b, err := os.ReadFile("src/places.ts")
	if err != nil {
		t.Fatal(err)
	}
	places := regexp.MustCompile(`(?m)^  \{ path: .* name: `).FindAll(b, -1)
	if len(places) < 5 {
		t.Fatalf("%d places", len(places))
	}
	for _, place := range places {
		for _, path := range regexp.MustCompile(`'([^']*)'`).FindAllSubmatch(place, -1) {
			if path := "/" + string(path[1]); !IsView(path) {
				t.Errorf("IsView does not know %s", path)
			}
		}
	}
}
