package server

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/writeoutcome"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// tenantReportLife is how long different tenants are reported after the last write that showed them.
const tenantReportLife = 15 * time.Minute

// ignoredTenants detects that writers specify different tenants although there is no tenant label.
type ignoredTenants struct {
	mu struct {
		sync.Mutex
		previous    string    // the tenant of the last write that had one
		since, last time.Time // of the writes whose tenant differed from the previous one
	}
}

// note records the tenant of a write.
func (t *ignoredTenants) note(ctx context.Context, log *slog.Logger, tenant string) {
	if tenant == "" {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	previous := t.mu.previous
	t.mu.previous = tenant
	if previous == "" || previous == tenant {
		return
	}
	if !t.isReportedLocked() {
		t.mu.since = time.Now()
		log.WarnContext(ctx, "the tenant header is ignored, so series of different tenants with the same labels are merged; "+
			"set tenant-label to separate them", "first", previous, "second", tenant)
	}
	t.mu.last = time.Now()
}

func (t *ignoredTenants) isReportedLocked() bool { return time.Since(t.mu.last) < tenantReportLife }

// Notifications reports that writers have recently specified different tenants although there is no tenant label.
func (s *Server) Notifications() []api.Notification {
	t := &s.ignored
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.isReportedLocked() {
		return nil
	}
	const text = "Writers specify different tenants, but the tenant header is ignored: they share all series. Set tenant-label to separate them."
	return []api.Notification{{Text: text, Date: t.mu.since.UTC(), Active: true}}
}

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

// admitTenant checks the sample rate of the tenant that a write specifies with its scope or with extra_label.
// If it returns true, the caller must call done after the write. Otherwise, it has responded.
func (s *Server) admitTenant(rc *fasthttp.RequestCtx) (done func(samples int), ok bool) {
	if s.o.TenantLabel == "" {
		return func(int) {}, true
	}
	tenant := scope.Of(rc).Fixed().Get(s.o.TenantLabel)
	if tenant == "" {
		for _, label := range texts(rc.QueryArgs().PeekMulti(paramExtraLabel)) {
			if name, value, _ := strings.Cut(label, "="); name == s.o.TenantLabel {
				tenant = value
			}
		}
	}
	done, over := s.quotas.Begin(s.quotas.Tenant(tenant), false)
	if over != "" {
		writeoutcome.Set(rc, writeoutcome.Quota)
		httpjson.Error(rc, fasthttp.StatusServiceUnavailable, "unavailable", fmt.Sprintf("tenant %q has exceeded its %s in tenant-limits; retry later", tenant, over))
		rc.Response.Header.Set("Retry-After", "1")
	}
	return done, over == ""
}
