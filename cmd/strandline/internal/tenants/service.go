package tenants

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/fanout"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/quota"
)

// PathPrefix starts the paths of the requests between nodes.
const PathPrefix = "/tenants/"

const (
	pathUsage   = PathPrefix + "usage"
	pathSamples = PathPrefix + "samples"
	peerTimeout = 2 * time.Second
)

// Storage measures the shards that this node leads. See engine.DB.
type Storage interface {
	Usage(ctx context.Context, selectors [][]*labels.Matcher) (engine.Usage, error)
	LargestValues(ctx context.Context, label string, limit int) ([]engine.SeriesCount, error)
}

// Service measures usage and shares rate limits. Its exported fields must be set before its first use.
type Service struct {
	Label   string // the tenant label; empty if there are no tenants
	Storage Storage
	Cluster fanout.Cluster // nil in standalone mode
	Quotas  *quota.Quotas
	Logger  *slog.Logger

	teams atomic.Pointer[Teams]
	local atomic.Pointer[[]api.Usage] // nil until the first measurement, and after one has failed
}

// Serve responds to a request of another node, whose path starts with PathPrefix.
func (s *Service) Serve(path string) (status int, body []byte) {
	var v any
	switch local := s.local.Load(); {
	case path == pathSamples:
		v = s.Quotas.TenantSamples()
	case path == pathUsage && local != nil:
		v = local
	default:
		return http.StatusServiceUnavailable, nil
	}
	body, _ = json.Marshal(v) // strings and finite numbers cannot fail
	return http.StatusOK, body
}

// ShareRates charges the tenants for their writes to other nodes every second, until ctx is canceled.
func (s *Service) ShareRates(ctx context.Context) {
	for totals := (peerTotals{}); sleep(ctx, time.Second); {
		totals = s.chargePeerSamples(ctx, totals)
	}
}

// peerTotals has the number of stored samples by node and tenant.
type peerTotals = map[string]map[string]int64

// chargePeerSamples charges the increase since the previous totals, and returns the current ones. The samples of
// a node that was unreachable are not charged later, because the tenant's unused quota has expired by then.
func (s *Service) chargePeerSamples(ctx context.Context, previous peerTotals) peerTotals {
	if !s.Quotas.HasTenantLimits() {
		return nil
	}
	current, _ := fanout.Ask[map[string]int64](ctx, s.Cluster, pathSamples, peerTimeout)
	for node, totals := range current {
		for tenant, total := range totals {
			if before := previous[node][tenant]; previous[node] != nil && total > before { // It is lower after a restart.
				s.Quotas.ChargeTenant(tenant, total-before)
			}
		}
	}
	return current
}

// sleep returns false if ctx is canceled first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
