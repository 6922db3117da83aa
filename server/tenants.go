package server

import (
	"fmt"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/writeoutcome"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Quotas returns the limits of clients and tenants.
func (s *Server) Quotas() *quota.Quotas { return s.quotas }

// withinWriteLimits calls serve when it is the client's turn, unless its tenant has exceeded its sample rate.
func (s *Server) withinWriteLimits(rc *fasthttp.RequestCtx, r *routing.Route, serve func()) {
	endTurn, exceeded := quota.Turn(rc)
	if exceeded != "" {
		rejectOverQuota(rc, r, exceeded)
		return
	}
	defer endTurn()
	chargeTenant, ok := s.admitTenant(rc)
	if !ok {
		return
	}
	defer func() { chargeTenant(quota.StoredBy(rc)) }()
	serve()
}

// admitTenant checks the sample rate of the tenant of a write.
// If it returns true, the caller must call done after the write. Otherwise, it has responded.
func (s *Server) admitTenant(rc *fasthttp.RequestCtx) (done func(samples int), ok bool) {
	if s.o.TenantLabel == "" {
		return func(int) {}, true
	}

	tenant := s.writtenTenant(rc)
	done, over := s.quotas.Begin(s.quotas.Tenant(tenant), false)
	if over != "" {
		writeoutcome.Set(rc, writeoutcome.Quota)
		httpjson.Error(rc, fasthttp.StatusServiceUnavailable, "unavailable", fmt.Sprintf("tenant %q has exceeded its %s in tenant-limits; retry later", tenant, over))
		rc.Response.Header.Set("Retry-After", "1")
	}
	return done, over == ""
}

// writtenTenant returns the tenant that a write specifies with its scope or with extra_label, or "".
func (s *Server) writtenTenant(rc *fasthttp.RequestCtx) string {
	tenant := scope.Of(rc).Fixed().Get(s.o.TenantLabel)
	if tenant != "" {
		return tenant
	}

	for _, label := range texts(rc.QueryArgs().PeekMulti(paramExtraLabel)) {
		if name, value, _ := strings.Cut(label, "="); name == s.o.TenantLabel {
			tenant = value
		}
	}
	return tenant
}
