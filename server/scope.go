package server

import (
	"cmp"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// attachScope makes the effective scope of a request available through scope.Of. The request body must
// have been received. If it returns a refusal, the request must not be served.
func (s *Server) attachScope(rc *fasthttp.RequestCtx, r route, id auth.Identity) *refusal {
	if r.role == "" {
		return nil
	}
	effective, why := s.requestScope(rc, r, id)
	if why != nil || effective == nil {
		return why
	}
	rc.SetUserValue(scope.Key{}, effective)
	return denyScope(effective, r, id)
}

// requestScope returns the scope of the credential, narrowed by the request.
func (s *Server) requestScope(rc *fasthttp.RequestCtx, r route, id auth.Identity) (*scope.Scope, *refusal) {
	params, paramErr := paramScope(rc, r)
	headers, headerErr := s.headerScope(rc, r)
	if err := cmp.Or(paramErr, headerErr); err != nil {
		return nil, &refusal{code: fasthttp.StatusBadRequest, kind: "bad_data", name: id.Name, text: err.Error()}
	}
	return id.Scope.Narrow(params).Narrow(headers), nil
}

// AuthorScope is auth.Authenticator.ScopeOf for the current credentials. It is safe for concurrent use.
func (s *Server) AuthorScope(author auth.Author) (*scope.Scope, bool) {
	if a := s.auth.Load(); a != nil {
		return a.ScopeOf(author)
	}
	return nil, false
}

// denyScope returns a refusal if the route would ignore the scope.
func denyScope(s *scope.Scope, r route, id auth.Identity) *refusal {
	if s == nil || r.scoped {
		return nil
	}
	return &refusal{code: fasthttp.StatusForbidden, kind: "forbidden", name: id.Name,
		text: "this endpoint is not available to a client that is restricted to a scope"}
}
