package web

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"embed"
	"io/fs"
	"path"
	"strings"
	"sync"

	"github.com/valyala/fasthttp"
)

//go:embed dist
var dist embed.FS

// placeholder stands in the page where its nonce belongs.
const placeholder = "{{nonce}}"

// clientPath is the path of the browser client, whose type declarations are only for the npm package.
const clientPath = "/api/v1/live/client.js"

// forever is for files whose names change with what they hold.
const forever = "public, max-age=31536000, immutable"

// Page answers requests for the page and its files.
type Page struct {
	index string
	files map[string]*file // by path
}

// file is an embedded file. It is copied and compressed on first use, so that a server without visitors needs no memory for it.
type file struct {
	kind, cache string
	plain       func() []byte
	packed      func() []byte
}

// New returns the web UI and the browser client. It fails only if the binary was built without their files.
func New() (*Page, error) {
	p := &Page{files: map[string]*file{}}
	err := fs.WalkDir(dist, "dist", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		plain := sync.OnceValue(func() []byte {
			b, _ := dist.ReadFile(name) // Reading an embedded file that exists cannot fail.
			return b
		})
		f := &file{kind: kindOf(path.Ext(name)), cache: "no-cache", plain: plain, packed: sync.OnceValue(func() []byte { return pack(plain()) })}
		if strings.HasPrefix(name, "dist/assets/") {
			f.cache = forever
		}
		switch {
		case name == "dist/client/client.js":
			p.files[clientPath] = f
		case !strings.HasPrefix(name, "dist/client/"):
			p.files[strings.TrimPrefix(name, "dist")] = f
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	index, ok := p.files["/index.html"]
	if !ok {
		return nil, fs.ErrNotExist
	}
	delete(p.files, "/index.html")
	p.index = string(index.plain())
	return p, nil
}

// kindOf does not ask the system, whose tables differ.
func kindOf(ext string) string {
	switch ext {
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	}
	return "text/plain; charset=utf-8"
}

func pack(plain []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // the level is valid
	_, _ = w.Write(plain)                                 // a Buffer takes all
	_ = w.Close()
	return b.Bytes()
}

// IsView reports whether the page answers at a path. They are those of places.ts, and some of
// Prometheus' page, so that its links and bookmarks lead to what is like it.
func IsView(path string) bool {
	switch path {
	case "/", "/graph", "/query", "/browse", "/tsdb-status", "/dashboards", "/alerts", "/rules", "/cluster", "/manual", "/status", "/targets", "/service-discovery":
		return true
	}
	return false
}

// Licences returns the licence texts of what the page is built from.
func Licences() ([]byte, error) { return dist.ReadFile("dist/licences.txt") }

// Handle answers a GET or HEAD if its path is the page's, and reports whether it is.
func (p *Page) Handle(ctx *fasthttp.RequestCtx) bool {
	if redirectGrafanaLink(ctx) {
		return true
	}
	h := &ctx.Response.Header
	if name := string(ctx.Path()); IsView(name) {
		nonce := rand.Text()
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self' 'nonce-"+nonce+"'; img-src 'self' data:; connect-src 'self'; "+
			"require-trusted-types-for 'script'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		h.Set("Cache-Control", "no-store")
		h.Set("Referrer-Policy", "no-referrer") // the address holds queries
		ctx.SetContentType("text/html; charset=utf-8")
		ctx.SetBodyString(strings.Replace(p.index, placeholder, nonce, 1))
	} else {
		f, ok := p.files[name]
		if !ok {
			return false
		}
		ctx.SetContentType(f.kind)
		h.Set("Cache-Control", f.cache)
		h.Set("Vary", "Accept-Encoding")
		if ctx.Request.Header.HasAcceptEncoding("gzip") {
			h.Set("Content-Encoding", "gzip")
			ctx.Response.SetBodyRaw(f.packed())
		} else {
			ctx.Response.SetBodyRaw(f.plain())
		}
	}
	h.Set("X-Content-Type-Options", "nosniff")
	return true
}
