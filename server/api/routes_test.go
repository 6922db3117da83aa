package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/server/auth"
)

func TestRouteTableIsConsistent(t *testing.T) {
	router := NewRouter()
	for _, r := range Routes() {
		if !slices.Contains([]auth.Role{Public, auth.Read, auth.Write, auth.Editor, auth.Admin}, r.Role) {
			t.Errorf("%s: invalid role %q", r.Path, r.Role)
		}
		if r.Service == "" || (r.Service == ServiceAPI) != (r.handler != nil) {
			t.Errorf("%s has no handler", r.Path)
		}
		if r.Summary == "" && len(r.Methods) > 0 && r.Service != ServiceUI {
			t.Errorf("%s has no summary", r.Path)
		}
		for _, method := range r.Methods {
			if got := router.Find(method, placeholder.ReplaceAllString(r.Path, "x")); got.Path != r.Path || got.Summary != r.Summary {
				t.Errorf("%s %s is shadowed by %s (%s)", method, r.Path, got.Path, got.Summary)
			}
		}
	}
}

// TestChangesRequireAProtectedRole matters because public routes and those with the role read have no CSRF check.
func TestChangesRequireAProtectedRole(t *testing.T) {
	exempt := []string{
		"/api/v1/dashboards/import", // saves nothing
		"/api/v1/session",           // checks the origin itself
	}
	for _, r := range Routes() {
		if strings.HasPrefix(r.Path, Prefix+"admin/") && r.Role != auth.Admin {
			t.Errorf("%s requires only the role %s", r.Path, r.Role)
		}
		changes := slices.Contains(r.Methods, "PUT") || slices.Contains(r.Methods, "DELETE") || !slices.Contains(r.Methods, "GET") && !r.spec.reads
		if changes && r.Role != auth.Admin && r.Role != auth.Editor && r.Role != auth.Write && !slices.Contains(exempt, r.Path) {
			t.Errorf("%v %s changes state but requires only the role %s", r.Methods, r.Path, r.Role)
		}
	}
}
