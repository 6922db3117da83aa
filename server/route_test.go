package server

import (
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/api"
)

// TestRoutesAreDescribed: the description of the API has all paths that need a role.
func TestRoutesAreDescribed(t *testing.T) {
	ctx := &fasthttp.RequestCtx{}
	ctx.Request.SetRequestURI("/api/v1/openapi.yaml")
	api.New(nil, nil, &api.Options{}).Handle(ctx)
	var doc struct{ Paths map[string]any }
	if err := yaml.Unmarshal(ctx.Response.Body(), &doc); err != nil {
		t.Fatal(err)
	}
	for _, r := range routes {
		found := false
		for path := range doc.Paths {
			found = found || path == r.path || strings.HasSuffix(r.path, "/") && strings.HasPrefix(path, r.path)
		}
		if !found && r.name != routePage {
			t.Errorf("%s is not described", r.path)
		}
	}
}

// TestQueryOfInflux: one path is a view of the page for all, and takes statements of writers.
func TestQueryOfInflux(t *testing.T) {
	for method, want := range map[string]route{"GET": {name: routePage}, "HEAD": {name: routePage}, "POST": {"write", "write"}} {
		if got := routeOf(method, "/query"); got != want {
			t.Errorf("%s: got %v", method, got)
		}
	}
}
