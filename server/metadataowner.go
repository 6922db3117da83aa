package server

import (
	"cmp"
	"crypto/sha256"
	"fmt"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/shard/model/metaowner"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// attachMetadataClient determines whose metric metadata a request reads and writes. It must follow attachScope.
func (s *Server) attachMetadataClient(rc *fasthttp.RequestCtx, r *routing.Route, id auth.Identity) {
	client := metaowner.Client{Tenants: s.metadataTenants(rc, r, id)}

	switch {
	case id.Scope == nil:
	case id.Team != "":
		client.Team = id.Team
	case s.coversTenant(id.Scope, client.Owner().Tenant):
	default:
		// Credentials with the same scope count as one team. A scope can be too long for the name of each entry.
		client.Team = fmt.Sprintf("scope-%.8x", sha256.Sum256([]byte(id.Scope.String())))
	}

	if !client.Owner().IsShared() {
		rc.SetUserValue(metaowner.Key{}, client)
	}
}

// metadataTenants returns the tenants to which a request is restricted, or nil.
func (s *Server) metadataTenants(rc *fasthttp.RequestCtx, r *routing.Route, id auth.Identity) []string {
	label := s.o.TenantLabel
	if label == "" {
		return nil
	}

	var tenant string
	if r.Role == auth.Write {
		tenant = s.writtenTenant(rc)
	} else {
		// The also-reads of a team can extend beyond its tenant.
		tenant = cmp.Or(scope.Of(rc).Fixed().Get(label), id.Writes().Fixed().Get(label))
	}
	if tenant != "" {
		return []string{tenant}
	}

	// A header with several tenants can include some that the credential cannot read.
	tenants, _ := s.tenantsOf(rc, r.Role == auth.Write) // attachScope has rejected an invalid header.
	for _, tenant := range tenants {
		if !s.coversTenant(id.Scope, tenant) {
			return nil
		}
	}
	return tenants
}

// coversTenant reports whether a scope includes all series of a tenant.
func (s *Server) coversTenant(within *scope.Scope, tenant string) bool {
	return tenant != "" && within.Contains(scope.New([]*labels.Matcher{equal(s.o.TenantLabel, tenant)}))
}
