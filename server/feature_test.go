package server

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
)

// notes is a feature whose zero pointer declares the same routes as a started one.
type notes struct{ greeting string }

func (n *notes) Routes() []api.Route {
	return api.Declare(api.SectionStatus, "", []api.Route{
		{Methods: []string{"GET"}, Path: "/api/v1/notes", Role: auth.Read, AllowTrailingSlash: true, Data: n.list},
		{Methods: []string{"GET"}, Path: "/api/v1/notes/{id}", Role: auth.Read, AllowHEAD: true, Handler: n.get},
		{Methods: []string{"PUT"}, Path: "/api/v1/notes/{id}", Role: auth.Admin, Handler: n.get},
		{Methods: []string{"POST"}, Path: "/api/v1/forgotten", Handler: n.get},
	})
}

func (n *notes) list(_ context.Context, p api.Params) (any, error) {
	return api.Result{Data: []string{n.greeting, p.Get("name")}, Warnings: []string{"incomplete"}}, nil
}

func (n *notes) get(rc *fasthttp.RequestCtx) {
	rc.SetBodyString(n.greeting + " " + routing.PathValue(rc))
}

// lateFeature embeds a feature that is created after the server.
type lateFeature struct{ *notes }

func serverWithFeature(t *testing.T) (*Server, *lateFeature) {
	f := &lateFeature{}
	s, err := New(&Options{Features: []Feature{f}, Auth: serverWithRoles(t).Authenticator()})
	require.NoError(t, err)
	return s, f
}

func TestFeatureRoutesAreKnownBeforeMount(t *testing.T) {
	s, _ := serverWithFeature(t)
	require.Equal(t, [4]int{503, 503, 403, 503}, s.statusByRole("GET /api/v1/notes/a"), "a declared route")
	require.Equal(t, [4]int{404, 404, 404, 404}, s.statusByRole("GET /api/v1/rules"), "a route of a missing feature")
	require.Equal(t, [4]int{200, 200, 200, 200}, s.statusByRole("GET /-/healthy"), "a route of the server")
}

func TestMountedFeatureServesItsRoutes(t *testing.T) {
	s, f := serverWithFeature(t)
	f.notes = &notes{"hello"}
	require.NoError(t, s.MountFeatures(api.New(nil, nil, nil)))
	for request, want := range map[string][4]int{
		"GET /api/v1/notes/a":     {401, 200, 403, 200},
		"PUT /api/v1/notes/a":     {401, 403, 403, 200},
		"DELETE /api/v1/notes/a":  {401, 403, 403, 405},
		"OPTIONS /api/v1/notes/a": {401, 403, 403, 204},
		"POST /api/v1/forgotten":  {401, 403, 403, 200}, // A route without a role is not public.
	} {
		require.Equal(t, want, s.statusByRole(request), "status by role of %s", request)
	}

	admin := map[string]string{"Authorization": "Bearer admin"}
	const list = `{"status":"success","data":["hello","x"],"warnings":["incomplete"]}`
	require.Equal(t, "hello a/b", string(s.as("GET /api/v1/notes/a/b", admin).Body()), "the value of the placeholder")
	require.JSONEq(t, list, string(s.as("GET /api/v1/notes?name=x", admin).Body()), "a Data handler")
	require.JSONEq(t, list, string(s.as("GET /api/v1/notes/?name=x", admin).Body()), "a collection with a trailing slash")
	require.Equal(t, "GET, HEAD, OPTIONS, PUT", string(s.as("DELETE /api/v1/notes/a", admin).Header.Peek("Allow")), "the allowed methods")
}

func TestMountRejectsUnknownRoutes(t *testing.T) {
	require.ErrorContains(t, serverWithRoles(t).MountWriteFeatures(&notes{}), "not in Options.Features")
	s, f := serverWithFeature(t)
	require.ErrorContains(t, s.MountWriteFeatures(f), "without the API")
}
