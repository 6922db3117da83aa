package app

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
)

// placeholder matches the variable part of a route's path.
var placeholder = regexp.MustCompile(`\{\w+\}`)

// findRoute returns the route of a request that the table lists. A literal path takes precedence over a placeholder.
func findRoute(routes []api.Route, method, path string) (found *api.Route) {
	for i, r := range routes {
		if !slices.Contains(r.Methods, method) {
			continue
		}
		if r.Path == path {
			return &routes[i]
		}
		pattern := placeholder.ReplaceAllString(r.Path, ".+")
		if regexp.MustCompile("^" + pattern + "$").MatchString(path) {
			found = &routes[i]
		}
	}
	return found
}

func TestRoutesAreComplete(t *testing.T) {
	seen := map[string]bool{}
	for _, r := range allRoutes(t) {
		require.Contains(t, []auth.Role{api.Public, auth.Read, auth.Write, auth.Editor, auth.Admin}, r.Role, "role of %s", r.Path)
		require.False(t, r.Handler != nil && r.Data != nil, "%s has two handlers", r.Path)
		if len(r.Methods) > 0 && r.Group != "page" {
			require.NotEmpty(t, r.Summary, "summary of %s", r.Path)
		}
		for _, method := range r.Methods {
			key := method + " " + placeholder.ReplaceAllString(r.Path, "{}")
			require.False(t, seen[key], "%s is declared twice", key)
			seen[key] = true
		}
	}
}

// TestChangesRequireAProtectedRole matters because public routes and those with the role read have no CSRF check.
func TestChangesRequireAProtectedRole(t *testing.T) {
	exempt := []string{
		"/api/v1/dashboards/import", // saves nothing
		"/api/v1/session",           // checks the origin itself
	}
	for _, r := range allRoutes(t) {
		if strings.HasPrefix(r.Path, api.Prefix+"admin/") {
			require.Equal(t, auth.Admin, r.Role, "role of %s", r.Path)
		}
		changes := slices.Contains(r.Methods, "PUT") || slices.Contains(r.Methods, "DELETE") || !slices.Contains(r.Methods, "GET") && !r.ReadsData
		if changes && !slices.Contains(exempt, r.Path) {
			require.Contains(t, []auth.Role{auth.Editor, auth.Write, auth.Admin}, r.Role, "%v %s changes state", r.Methods, r.Path)
		}
	}
}

// TestRouteAccess compares the access rules of every route with a list, so that none changes unnoticed.
func TestRouteAccess(t *testing.T) {
	admissions := map[api.Admission]string{
		api.Queued: "queued", api.QueuedByHandler: "queued-by-handler", api.Unqueued: "unqueued", api.QueuedSeparately: "queued-separately",
	}

	var lines []string
	for _, r := range allRoutes(t) {
		fields := []string{r.Path, cmp.Or(strings.Join(r.Methods, ","), "other"), string(r.Role), r.Group, admissions[r.Admission]}
		if r.Scoped {
			fields = append(fields, "scoped")
		}
		if r.HasRawBody() {
			fields = append(fields, "raw-body")
		}
		if r.ReadsData {
			fields = append(fields, "reads-data")
		}
		lines = append(lines, strings.Join(fields, " ")+"\n")
	}
	slices.Sort(lines)
	got := "# Path, methods, role, route label of the metrics, admission and flags.\n" + strings.Join(lines, "")

	const file = "testdata/route-access.txt"
	if *rewrite {
		require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(want), got, "if the change is intended, run: go test ./cmd/strandline/app -run TestRouteAccess -rewrite")
}

func TestEveryParameterIsDescribed(t *testing.T) {
	doc := startFixture(t).openAPI()
	for path, operations := range doc.Paths {
		for _, op := range operations {
			parameters := map[string]schema{}
			op.listParameters(parameters)
			for name, s := range parameters {
				require.NotEmpty(t, s["description"], "%s: add the parameter %s to the openapi.yaml of its feature", path, name)
			}
		}
	}
}
