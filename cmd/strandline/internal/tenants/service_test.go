package tenants

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// pair is the cluster of node n1, whose peer n2 is down while it is nil.
type pair struct {
	topology.Standalone
	peer *Service
}

func (*pair) NodeName() string         { return "n1" }
func (*pair) Members() map[string]bool { return map[string]bool{"n1": false, "n2": false} }

func (p *pair) AskNode(ctx context.Context, _, path, query string) (int, []byte, error) {
	if p.peer == nil {
		return 0, nil, errors.New("down")
	}
	status, body := httpjson.NewCallMux(p.peer.Calls()).Serve(ctx, path, query)
	return status, body, nil
}

func TestRateLimitIsShared(t *testing.T) {
	now := clock.NewManual(time.Unix(1e9, 0))
	node := func() *Service {
		q, err := quota.New(nil, now)
		require.NoError(t, err)
		q.SetTenantLimits(map[string]float64{"a": 10, "b": 10})
		return &Service{Quotas: q}
	}
	write := func(s *Service, tenant string, samples int) bool {
		done, over := s.Quotas.Begin(s.Quotas.Tenant(tenant), false)
		if over == "" {
			done(samples)
		}
		return over == ""
	}
	n1, n2 := node(), node()
	cluster := &pair{peer: n2}
	n1.Node = cluster
	var totals peerTotals
	poll := func() { totals = n1.chargePeerSamples(t.Context(), totals) }

	poll()
	require.True(t, write(n2, "a", 60))
	poll()
	poll()
	require.True(t, write(n1, "a", 60))
	require.False(t, write(n1, "a", 1), "both nodes together have used the burst of 100")
	require.True(t, write(n1, "b", 1))
	require.True(t, write(n1, "unlimited", 1e6))
	require.Equal(t, map[string]int64{"a": 60, "b": 1}, n1.Quotas.TenantSamples(), "charges must not be passed on")
	now.Advance(3 * time.Second)
	require.True(t, write(n1, "a", 1))

	cluster.peer = nil
	poll()
	require.True(t, write(n2, "a", 1000))
	cluster.peer = n2
	poll()
	require.True(t, write(n1, "a", 1), "samples from during a partition are not charged")
}

func TestReportAddsUpNodes(t *testing.T) {
	row := func(name string, n int) Usage {
		return Usage{Kind: "tenant", Name: name, Series: n, SamplesPerSecond: float64(n), Bytes: int64(n)}
	}
	cluster := &pair{peer: &Service{}}
	s := &Service{Label: "tenant", Node: cluster}
	s.local.Store(&[]Usage{row("a", 1), row("b", 2)})
	rows, warnings := s.Report(t.Context())
	require.Equal(t, []Usage{row("b", 2), row("a", 1)}, rows)
	require.Equal(t, []string{"the usage omits the shards that node n2 leads: status 503"}, warnings)

	cluster.peer.local.Store(&[]Usage{row("a", 4), row("c", 3)})
	rows, warnings = s.Report(t.Context())
	require.Equal(t, []Usage{row("a", 5), row("c", 3), row("b", 2)}, rows)
	require.Empty(t, warnings)
}
