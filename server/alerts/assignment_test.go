package alerts

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

type testLease struct {
	topology.SoleLease
	grant   atomic.Uint64
	changed chan struct{}
}

func (a *testLease) Grant(uint64) uint64      { return a.grant.Load() }
func (a *testLease) Changed() <-chan struct{} { return a.changed }

// Another node may have changed the state between two grants, even if this one never saw the interruption.
func TestNewGrantRestartsSubscriptions(t *testing.T) {
	inBubble(t, func(w *world) {
		lease := &testLease{changed: make(chan struct{})}
		n := w.open(false, func(o *Options) { o.Node = topologytest.Node{Lease: lease} })
		id := w.subscribe(n, subscribe)
		runningUnder := func(grant uint64) *assigned {
			lease.grant.Store(grant)
			lease.changed <- struct{}{}
			synctest.Wait()
			n.mu.Lock()
			defer n.mu.Unlock()
			return n.mu.assigned[id]
		}
		first := runningUnder(1)
		require.NotNil(w.t, first, "subscription under the first grant")
		require.Same(w.t, first, runningUnder(1), "subscription under the same grant")
		second := runningUnder(2)
		require.NotNil(w.t, second, "subscription under a new grant")
		require.NotSame(w.t, first, second, "subscription under a new grant")
		require.Nil(w.t, runningUnder(0), "subscription without a grant")
	})
}
