package server

import (
	"cmp"
	"fmt"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Keys for Options.AccessDiffers, in addition to those of auth.Authenticator.AccessSettings.
const (
	TenantLabelSetting    = "tenant-label"
	AuthenticationSetting = "authentication" // whether credentials are required
)

// attachScope makes the effective scope of a request available through scope.Of. The request body must
// have been received. If it returns a rejection, the request must not be served.
func (s *Server) attachScope(rc *fasthttp.RequestCtx, r *routing.Route, id auth.Identity) *rejection {
	if r.Role == routing.Public { // Its client is unknown, so it gets no scope and cannot read series.
		return nil
	}
	if why := s.checkAccessSettings(rc, r, id); why != nil {
		return why
	}
	narrowing, why := s.requestScope(rc, r, id)
	if why != nil {
		return why
	}
	if narrowing != nil {
		if id.Scope.Narrow(narrowing).IsEmpty() {
			return &rejection{code: fasthttp.StatusForbidden, kind: "forbidden", name: id.Name,
				text: fmt.Sprintf("the tenant or filter %.300s of this request excludes all series in the scope of its credentials", narrowing)}
		}
		id = id.Narrow(narrowing)
		rc.SetUserValue(auth.IdentityKey{}, id)
	}
	var effective *scope.Scope
	if r.Role == auth.Write {
		effective = id.Writes()
	} else {
		effective = id.Reads()
	}
	rc.SetUserValue(scope.Key{}, effective) // also if it is nil, which makes the request unrestricted
	return checkScoped(effective, r, id)
}

// requestScope returns the scope to which the parameters and headers of a request narrow that of its credentials.
func (s *Server) requestScope(rc *fasthttp.RequestCtx, r *routing.Route, id auth.Identity) (*scope.Scope, *rejection) {
	params, paramErr := paramScope(rc, r)
	headers, headerErr := s.headerScope(rc, r)
	if err := cmp.Or(paramErr, headerErr); err != nil {
		return nil, &rejection{code: fasthttp.StatusBadRequest, kind: "bad_data", name: id.Name, text: err.Error()}
	}
	return params.Narrow(headers), nil
}

// checkAccessSettings returns a rejection if the other nodes of the cluster would give the request another scope. The
// status is 503, so that the client retries on one of them. Routes without a scope stay available for the repair.
func (s *Server) checkAccessSettings(rc *fasthttp.RequestCtx, r *routing.Route, id auth.Identity) *rejection {
	if s.o.AccessDiffers == nil || !r.Scoped {
		return nil
	}
	var setting string
	h := &rc.Request.Header
	hasTenant := len(h.Peek(headerOrgID))+len(h.Peek(headerThanosTenant))+len(h.Peek(headerLabelPolicy)) > 0
	storesRules := r.Role == auth.Editor && id.Scope != nil // under the tenant of its scope
	switch isOpen := s.auth.Load() == nil; {
	case (hasTenant || storesRules) && s.o.AccessDiffers(TenantLabelSetting, s.o.TenantLabel == ""):
		setting = "tenant-label"
	case isOpen && s.o.AccessDiffers(AuthenticationSetting, true):
		setting = "users and tokens"
	case !isOpen && s.o.AccessDiffers(id.AccessSetting(), id.Scope == nil):
		setting = "team or scope of these credentials"
	default:
		return nil
	}
	return &rejection{code: fasthttp.StatusServiceUnavailable, kind: "unavailable", name: id.Name,
		text: "this node does not agree with the others on the " + setting + "; retry on another node, and give all nodes the same settings"}
}

// Authenticator returns the credentials and teams in effect, or nil if there are none. It is safe for concurrent use.
func (s *Server) Authenticator() *auth.Authenticator { return s.auth.Load() }

// AccessOf is auth.Authenticator.AccessOf for the current settings. It is safe for concurrent use.
func (s *Server) AccessOf(o *auth.Owner) (*auth.Access, error) { return s.auth.Load().AccessOf(o) }

// checkScoped returns a rejection if the route would ignore the scope.
func checkScoped(s *scope.Scope, r *routing.Route, id auth.Identity) *rejection {
	if s == nil || r.Scoped {
		return nil
	}
	return &rejection{code: fasthttp.StatusForbidden, kind: "forbidden", name: id.Name,
		text: "this endpoint is not available to a client that is restricted to a scope"}
}
