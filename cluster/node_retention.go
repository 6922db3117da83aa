package cluster

import (
	"context"
	"encoding/json"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
)

// RetentionReports implements engine.Peers. Reports are requested for each decision and never
// stored, so a member that has restarted with other settings cannot agree by its earlier ones.
func (n allMembers) RetentionReports(ctx context.Context, shards bool) (map[string]*engine.RetentionReport, error) {
	syncCtx, cancel := context.WithTimeout(ctx, askWait)
	defer cancel()
	m, err := n.clusterMap.Fresh(syncCtx)
	if err == nil && shards {
		_, _, err = n.Sync(syncCtx, Wanted{Level: Linearizable, Held: true})
	}
	if err != nil {
		return nil, err
	}
	reports := map[string]*engine.RetentionReport{}
	for name, response := range n.probeMembers(ctx, m, true) {
		reports[name] = nil
		if response != nil {
			reports[name] = response.Retention
		}
	}
	return reports, nil
}

// SizeCutoffs implements engine.Peers. The limit is sent in rpc.Message.Group.
func (n allMembers) SizeCutoffs(ctx context.Context, limit int64) map[string]*int64 {
	ctx, cancel := context.WithTimeout(ctx, peers.HelloWait)
	defer cancel()
	cutoffs := map[string]*int64{}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, name := range peers.Without(n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining), n.name) {
		wg.Go(func() {
			cutoff := new(int64)
			if b, err := n.peers.Call(ctx, name, rpc.KindSizeCutoff, uint64(limit), nil); err != nil || json.Unmarshal(b, cutoff) != nil {
				cutoff = nil
			}
			mu.Lock()
			defer mu.Unlock()
			cutoffs[name] = cutoff
		})
	}
	wg.Wait()
	return cutoffs
}
