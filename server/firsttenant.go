package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/firsttenant"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/writeoutcome"
	"github.com/strandline-db/strandline/shard/model"
)

// firstTenantTimeout limits how long a request waits for the other nodes of a cluster to read or record the first tenant.
const firstTenantTimeout = 10 * time.Second

var errRecordsClosed = errors.New("the server is starting or stopping")

// SetRecords sets the store that has the first tenant, and ignores later calls. The server reads it immediately, but changes
// it only while it is mounted. Until then, requests with a tenant header require Options.TenantLabel. It is safe for concurrent use.
func (s *Server) SetRecords(store model.WatchableRecordStore) {
	s.setRecords.Do(func() { s.firstTenants.Store(firsttenant.New(store)) })
}

// WatchFirstTenant calls changed whenever the first tenant changes, until ctx is canceled. See Server.Access.
func WatchFirstTenant(ctx context.Context, store model.WatchableRecordStore, changed func()) {
	changes, stop := firsttenant.Watch(store)
	defer stop()

	for {
		select {
		case <-changes:
			changed()
		case <-ctx.Done():
			return
		}
	}
}

// unlabeledTenants returns the tenants of a request, unless it has none or a tenant label separates them.
func (s *Server) unlabeledTenants(rc *fasthttp.RequestCtx, isWrite bool) (_ firsttenant.Request, ok bool) {
	if s.o.TenantLabel != "" {
		return firsttenant.Request{}, false
	}

	req := firsttenant.Request{IsWrite: isWrite}
	req.Tenants, _ = s.tenantsOf(rc, isWrite) // attachScope has rejected an invalid header.
	if id := auth.Of(rc); id.Scope != nil {
		req.Team = id.Team
	}
	return req, len(req.Tenants) > 0
}

// admitFirstTenant rejects a request whose tenant would share the series of another one. If it returns false, it has responded.
func (s *Server) admitFirstTenant(rc *fasthttp.RequestCtx, path string, r *routing.Route) bool {
	req, ok := s.unlabeledTenants(rc, r.Role == auth.Write)
	if !ok || r.BeforeMount { // Such a route does not use the storage.
		return true
	}

	err := s.checkFirstTenant(req, storesSamples(rc, r))
	if err == nil {
		return true
	}

	// Senders retry after 503, so they lose nothing if the configuration is corrected in time.
	why := &rejection{code: fasthttp.StatusServiceUnavailable, kind: "unavailable", name: auth.Of(rc).Name, text: err.Error()}
	switch {
	case !errors.Is(err, firsttenant.ErrOtherTenant):
		retryLater(rc, fmt.Sprintf("cannot determine the first tenant, which is required without tenant-label: %v; retry later", err))
		return false
	case req.IsWrite:
		writeoutcome.Set(rc, writeoutcome.OtherTenant)
	default:
		why.code = fasthttp.StatusForbidden
		why.kind = "forbidden"
	}
	s.reject(rc, path, why)
	return false
}

// checkFirstTenant compares the tenants of a request with the first one. If there is none and claim is set, it records the tenant.
func (s *Server) checkFirstTenant(req firsttenant.Request, claim bool) error {
	if registry := s.firstTenants.Load(); registry != nil {
		if isRecorded, err := registry.Check(req); isRecorded {
			return err
		}
	}

	// The records cannot be changed while the storage is opening.
	if e := s.early.Load(); e != nil {
		s.awaitMount(e)
	}
	registry := s.firstTenants.Load()
	if registry == nil || s.mounted.Load() == nil {
		return errRecordsClosed
	}

	ctx, cancel := context.WithTimeout(context.Background(), firstTenantTimeout)
	defer cancel()

	if claim {
		// A standby receives the record from its primary.
		if err := s.checkPrimary(); err != nil {
			return err
		}
		return registry.Claim(ctx, req)
	}

	// Another node can have recorded a tenant, whose samples this node could already read.
	if err := s.o.Node.SyncMetadata(ctx); err != nil {
		return err
	}
	_, err := registry.Check(req)
	return err
}

// resetFirstTenant lets the next write record its tenant, for when the first one was a mistake.
func (s *Server) resetFirstTenant(rc *fasthttp.RequestCtx) {
	ctx, cancel := context.WithTimeout(context.Background(), firstTenantTimeout)
	defer cancel()

	if err := s.deleteFirstTenants(ctx); err != nil {
		retryLater(rc, fmt.Sprintf("cannot reset the first tenant: %v", err))
		return
	}
	rc.SetStatusCode(fasthttp.StatusNoContent)
}

func (s *Server) deleteFirstTenants(ctx context.Context) error {
	registry := s.firstTenants.Load()
	if registry == nil {
		return errRecordsClosed
	}
	if err := s.checkPrimary(); err != nil {
		return err
	}

	// This node may not have received the record yet.
	if err := s.o.Node.SyncMetadata(ctx); err != nil {
		return err
	}
	return registry.Reset(ctx)
}
