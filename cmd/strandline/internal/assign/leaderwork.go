package assign

import (
	"context"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/model/topology"
)

// LeaderWork is the topology.Lease of work that is not divided into units. It is granted to the leader of the metadata
// group for its term, which needs no messages, so nodes of all releases agree on its owner.
type LeaderWork struct {
	topology.SoleLease // There is nothing to offer, balance or ask.
	cluster            Cluster
	term               atomic.Uint64
	changed            chan struct{}
}

// Grant implements topology.Lease.
func (w *LeaderWork) Grant(uint64) uint64 { return w.term.Load() }

// Changed implements topology.Lease.
func (w *LeaderWork) Changed() <-chan struct{} { return w.changed }

// Epoch implements topology.Lease.
func (w *LeaderWork) Epoch() uint64 { return w.term.Load() }

// Fence implements topology.Lease. A leader does not notice immediately that it was replaced, so it is never exclusive.
func (w *LeaderWork) Fence(uint64) (after int64, exclusive bool) { return 0, false }

// Confirm implements topology.Lease.
func (w *LeaderWork) Confirm(ctx context.Context, _, grant uint64) (bool, error) {
	if grant == 0 {
		return false, nil
	}

	err := confirmLeadership(ctx, w.cluster, grant)
	return err == nil, err
}

// setTerm records the term in which this node leads, or 0.
func (w *LeaderWork) setTerm(term uint64) {
	if w.term.Swap(term) == term {
		return
	}
	select {
	case w.changed <- struct{}{}:
	default:
	}
}
