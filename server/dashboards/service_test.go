package dashboards

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// fixture is a service with an empty folder and store.
type fixture struct {
	*testing.T
	s      *Service
	store  *hooktest.Store
	dir    string
	caller auth.Identity
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{T: t, store: hooktest.NewStore(), dir: t.TempDir()}
	var err error
	f.s, err = New(&Options{Store: f.store, Folder: f.dir, Import: noImport, Export: asTitle})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func noImport([]byte) (*Imported, error) { return nil, ErrBadDashboard }

// asTitle exports a title, with a note for each tag.
func asTitle(id string, d *Dashboard) ([]byte, []Note, error) {
	var notes []Note
	for _, tag := range d.Tags {
		notes = append(notes, Note{Panel: "é", Text: tag})
	}
	return []byte(id + ": " + d.Title), notes, nil
}

// answer is what the service sends.
type answer struct {
	Status, ErrorType, Error string
	Warnings                 []string
	Data                     struct {
		ID, Source, Version string
		Dashboard           *Dashboard
		Dashboards          []entry
		Versions            []pastVersion
	}
}

// ask sends a request and wants an answer with this code.
func (f *fixture) ask(code int, method, path, body string) *answer {
	f.Helper()
	return f.request(code, method, "/api/v1/dashboards"+path, body)
}

// request is like ask, with an absolute path.
func (f *fixture) request(code int, method, path, body string) *answer {
	f.Helper()
	var rc fasthttp.RequestCtx
	rc.SetUserValue(auth.IdentityKey{}, f.caller)
	rc.SetUserValue(scope.Key{}, f.caller.Scope)
	rc.Request.Header.SetMethod(method)
	rc.Request.SetRequestURI(path)
	rc.Request.SetBodyString(body)
	if !routingtest.Serve(&rc, f.s) {
		f.Fatalf("%s %s is not answered", method, path)
	}
	if rc.Response.StatusCode() != code {
		f.Fatalf("%s %s: %d %s, want %d", method, path, rc.Response.StatusCode(), rc.Response.Body(), code)
	}
	var a answer
	if strings.HasPrefix(string(rc.Response.Header.ContentType()), "application/json") {
		if err := json.Unmarshal(rc.Response.Body(), &a); err != nil {
			f.Fatal(err)
		}
	} else {
		a.Status = string(rc.Response.Body())
	}
	return &a
}

func (f *fixture) write(name, text string) {
	f.Helper()
	if err := os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o644); err != nil {
		f.Fatal(err)
	}
}

// listed returns the entries of an id as "source: title: error".
func (f *fixture) listed(id string) (out []string) {
	f.Helper()
	for _, e := range f.ask(200, "GET", "", "").Data.Dashboards {
		if e.ID == id {
			out = append(out, strings.TrimSuffix(e.Source+": "+e.Title+": "+e.Error, ": "))
		}
	}
	return out
}

func (f *fixture) wantListed(id string, want ...string) {
	f.Helper()
	if got := f.listed(id); strings.Join(got, "\n") != strings.Join(want, "\n") {
		f.Errorf("%s is listed as %q, want %q", id, got, want)
	}
}

// TestExport: a dashboard can be had for another product, with notes beside it.
func TestExport(t *testing.T) {
	f := newFixture(t)
	f.ask(200, "PUT", "/shop", "title: Shop\ntags: ["+strings.Repeat("x,", 30)+"y]\n")
	var rc fasthttp.RequestCtx
	rc.Request.SetRequestURI("/api/v1/dashboards/shop?format=grafana")
	routingtest.Serve(&rc, f.s)
	warnings := rc.Response.Header.PeekAll("Warning")
	if got := string(rc.Response.Body()); got != "shop: Shop" || len(warnings) != maxWarnings+1 || string(warnings[0]) != `299 - "\u00e9: x"` ||
		!strings.Contains(string(warnings[maxWarnings]), "11 more") {
		t.Errorf("got %s with %q", got, warnings)
	}
	if got := f.ask(200, "GET", "/shop?format=json", "").Data.Dashboard.Title; got != "Shop" {
		t.Errorf("got %q", got)
	}
	f.ask(400, "POST", "/import?format=x", "title: x")
	if got := f.ask(400, "GET", "/shop?format=grafna", "").Error; got != `unknown format "grafna": use one of json, yaml, grafana` {
		t.Errorf("got %q", got)
	}
}

func TestSave(t *testing.T) {
	f := newFixture(t)
	const text = "# mine\ntitle: Shop\ntags: a\n"
	first := f.ask(200, "PUT", "/shop", text).Data.Version
	f.wantListed("shop", "stored: Shop")
	if got := f.ask(200, "GET", "/shop?format=yaml", ""); got.Status != text {
		t.Errorf("the file is %q", got.Status)
	}
	got := f.ask(200, "GET", "/shop", "").Data
	if got.Version != first || got.Source != "stored" || got.Dashboard.Title != "Shop" {
		t.Errorf("got %+v", got)
	}

	// Two have opened it: the second to save is told.
	second := f.ask(200, "PUT", "/shop?version="+first, `{"title": "Shop 2"}`).Data.Version
	if a := f.ask(409, "PUT", "/shop?version="+first, `{"title": "Shop 3"}`); a.ErrorType != "conflict" {
		t.Errorf("got %+v", a)
	}
	f.ask(409, "PUT", "/shop", `{"title": "Shop 3"}`)
	f.ask(409, "DELETE", "/shop?version="+first, "")
	f.wantListed("shop", "stored: Shop 2")
	if got := f.ask(200, "GET", "/shop?format=yaml", ""); got.Status != "title: Shop 2\n" {
		t.Errorf("what came as JSON is exported as %q", got.Status)
	}
	f.ask(200, "DELETE", "/shop?version="+second, "")
	f.ask(404, "GET", "/shop", "")
	f.ask(404, "DELETE", "/shop", "")
	f.wantListed("shop")

	for _, bad := range []string{"/a%20b", "/-x", "/" + strings.Repeat("a", 65)} {
		f.ask(400, "PUT", bad, text)
	}
	f.ask(400, "PUT", "/shop?version=x", text)
	f.ask(400, "PUT", "/shop", "titel: x")
	f.ask(405, "POST", "/shop", text)
	f.ask(405, "PUT", "/import", text)
	f.ask(200, "POST", "/import", text)
	f.ask(400, "POST", "/import", "titel: x")
	if got := f.ask(200, "POST", "/import?format=yaml", `{"title": "Shop", "range": "1h"}`); got.Status != "title: Shop\nrange: 1h\n" {
		t.Errorf("what is not saved is written as %q", got.Status)
	}
	f.ask(405, "DELETE", "", "")
}

// TestLostAnswer: a change that was made, but answered with a conflict, is a success.
func TestLostAnswer(t *testing.T) {
	f := newFixture(t)
	lose := func(c *model.RecordChange) error {
		f.store.Fail(nil)
		if err := f.store.ChangeRecords(context.Background(), c); err != nil {
			t.Fatal(err)
		}
		return model.ErrConflict
	}
	f.store.Fail(lose)
	v := f.ask(200, "PUT", "/shop", "title: x").Data.Version
	f.store.Fail(lose)
	f.ask(200, "DELETE", "/shop?version="+v, "")
	f.store.Fail(func(*model.RecordChange) error { return model.ErrUnavailable })
	f.ask(503, "PUT", "/shop", "title: x")
}

func TestLimits(t *testing.T) {
	f := newFixture(t)
	random := rand.New(rand.NewPCG(1, 2))
	var noise []rune
	for range 60_000 {
		noise = append(noise, rune(0x4e00+random.IntN(0x5000)))
	}
	big := "title: x\ndescription: " + string(noise)
	if a := f.ask(400, "PUT", "/big", big); !strings.Contains(a.Error, "the maximum for a stored dashboard is 64 KiB") {
		t.Errorf("got %q", a.Error)
	}
	if a := f.ask(400, "PUT", "/big", "title: "+strings.Repeat("a", MaxSize)); !strings.Contains(a.Error, "1 MiB") {
		t.Errorf("got %q", a.Error)
	}
	value, err := versioned.Pack([]byte("title: x"))
	if err != nil {
		t.Fatal(err)
	}
	c := &model.RecordChange{}
	for i := range maxStored {
		c.Changes = append(c.Changes, model.Change{Key: prefix + "x" + string(rune('a'+i/26)) + string(rune('a'+i%26)), Value: value})
	}
	if err := f.store.ChangeRecords(context.Background(), c); err != nil {
		t.Fatal(err)
	}
	f.ask(422, "PUT", "/more", "title: x")
	v := f.ask(200, "GET", "/xaa", "").Data.Version
	f.ask(200, "PUT", "/xaa?version="+v, "title: y")
}

func TestFolder(t *testing.T) {
	f := newFixture(t)
	f.write("shop.yaml", "title: Shop\n")
	f.write("bad.yaml", "titel: Bad\n")
	f.write("grafana.json", `{"title": "x", "schemaVersion": 39}`)
	f.write("a b.yaml", "title: x\n")
	f.write("notes.txt", "hello")
	f.write(".hidden.yaml", "title: x")
	if err := os.Mkdir(filepath.Join(f.dir, "sub.yaml"), 0o755); err != nil {
		t.Fatal(err)
	}
	f.wantListed("shop", "file: Shop")
	f.wantListed("bad", `file: bad: bad.yaml:1: unknown key "titel": use "title"`)
	f.wantListed("grafana", "file: grafana: grafana.json: this is a Grafana dashboard: convert it with `strandline dashboard import FILE --output NAME.yaml`")
	f.wantListed("a b", "file: a b: a b.yaml: "+ErrBadID.Error()+": rename the file")
	for _, id := range []string{"notes", ".hidden", "sub"} {
		f.wantListed(id)
	}
	if a := f.ask(422, "GET", "/bad", ""); !strings.Contains(a.Error, "titel") {
		t.Errorf("got %q", a.Error)
	}
	if got := f.ask(200, "GET", "/bad?format=yaml", "").Status; got != "titel: Bad\n" {
		t.Errorf("got %q", got)
	}

	// Changes are seen at once.
	f.write("bad.yaml", "title: Good now\n")
	f.wantListed("bad", "file: Good now")
	if err := os.Remove(filepath.Join(f.dir, "bad.yaml")); err != nil {
		t.Fatal(err)
	}
	f.wantListed("bad")
	f.write("shop.yml", "title: Other\n")
	f.wantListed("shop", "file: Other: shop.yml: shop.yaml has the same ID and takes precedence: rename one of the files", "file: Shop")

	// The server writes no file.
	f.ask(409, "PUT", "/shop", "title: x")
	f.ask(409, "DELETE", "/shop", "")

	if err := os.RemoveAll(f.dir); err != nil {
		t.Fatal(err)
	}
	if a := f.ask(200, "GET", "", ""); len(a.Warnings) != 1 || len(a.Data.Dashboards) == 0 {
		t.Errorf("without its folder: %+v", a)
	}
	f.s.SetFolder("")
	if a := f.ask(200, "GET", "", ""); len(a.Warnings) != 0 {
		t.Errorf("got %v", a.Warnings)
	}
}

// TestOrder: a file goes before a stored dashboard, and that before a shipped one.
func TestOrder(t *testing.T) {
	f := newFixture(t)
	f.wantListed("go", "shipped: Go process")
	f.ask(409, "DELETE", "/go", "")
	f.ask(200, "PUT", "/go", "title: My Go\n")
	f.wantListed("go", "stored: My Go")
	f.write("go.yaml", "title: Our Go\n")
	f.wantListed("go", "stored: My Go: a file with the same ID takes precedence (Our Go): rename the file, or delete this dashboard", "file: Our Go")
	if got := f.ask(200, "GET", "/go", "").Data; got.Source != "file" || got.Dashboard.Title != "Our Go" {
		t.Errorf("got %+v", got)
	}
	f.ask(200, "DELETE", "/go", "")
	f.wantListed("go", "file: Our Go")
	if err := os.Remove(filepath.Join(f.dir, "go.yaml")); err != nil {
		t.Fatal(err)
	}
	f.wantListed("go", "shipped: Go process")
}

// TestOldRecord: a record of the first version can be read.
func TestOldRecord(t *testing.T) {
	value, err := os.ReadFile("testdata/record1.gz")
	if *rewrite && errors.Is(err, os.ErrNotExist) {
		if value, err = versioned.Pack([]byte("title: Old\n")); err == nil {
			err = os.WriteFile("testdata/record1.gz", value, 0o644)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	f := newFixture(t)
	c := &model.RecordChange{Changes: []model.Change{{Key: "dashboards/old", Value: value}, {Key: "dashboards/broken", Value: value[:20]}}}
	if err := f.store.ChangeRecords(context.Background(), c); err != nil {
		t.Fatal(err)
	}
	f.wantListed("old", "stored: Old")
	f.wantListed("broken", "stored: broken: unexpected EOF")
}

func TestPaths(t *testing.T) {
	f := newFixture(t)
	for _, path := range []string{"/api/v1/dashboardsx", "/api/v1/query", "/dashboards"} {
		var rc fasthttp.RequestCtx
		rc.Request.SetRequestURI(path)
		if routingtest.Serve(&rc, f.s) {
			t.Errorf("%s is answered", path)
		}
	}
	if a := f.ask(404, "GET", "/"+url.PathEscape(`"><script>`), ""); a.ErrorType != "not_found" || bytes.ContainsAny([]byte(a.Error), "<>") {
		t.Errorf("got %+v", a)
	}
}

func TestGetWaitsForOtherNodes(t *testing.T) {
	f := newFixture(t)
	f.s.o.Node = topologytest.Node{OnSyncMetadata: func(ctx context.Context) error {
		_, err := f.s.ofTeam("").save(ctx, "shop", "", []byte("title: Shop"))
		return err
	}}
	if got := f.ask(200, "GET", "/shop", "").Data.Dashboard.Title; got != "Shop" {
		t.Errorf("the title that another node has saved is %q, want Shop", got)
	}
	f.s.o.Node = topologytest.Node{OnSyncMetadata: func(context.Context) error { return context.DeadlineExceeded }}
	f.ask(200, "GET", "/shop", "")
}
