package tenants

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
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
	Node    topology.Node
	Quotas  *quota.Quotas
	Logger  *slog.Logger

	teams atomic.Pointer[Teams]
	local atomic.Pointer[[]Usage] // nil until the first measurement, and after one has failed
}

// ShareRates charges the tenants for their writes to other nodes every second, until ctx is canceled.
func (s *Service) ShareRates(ctx context.Context) {
	for totals := (peerTotals{}); clock.Sleep(ctx, clock.Real{}, clock.UntilMultiple(time.Now(), time.Second)); {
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
	current, _ := callSamples.OnOthers(ctx, s.Node, httpjson.NoQuery{})
	for node, totals := range current {
		for tenant, total := range totals {
			if before := previous[node][tenant]; previous[node] != nil && total > before { // It is lower after a restart.
				s.Quotas.ChargeTenant(tenant, total-before)
			}
		}
	}
	return current
}
