package reads

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/labelcount"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// TestReadSurvivesLossOfAnotherShard: a replica that leaves a node during a read does not fail the shards that
// only this node can serve.
func TestReadSurvivesLossOfAnotherShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const moved, single, source, other = 0, 1, "n1", "n2"
		svc := newFakeCluster(t, "n1 n2", "n1").nodes["n4"].svc
		_, err := svc.opts.Peers.Call(t.Context(), source, rpc.KindHello, 0, nil)
		require.NoError(t, err)
		// read returns the node that served each shard, if source has lost the given ones.
		read := func(lost ...int) (map[int]string, error) {
			p, served := svc.NewRead(topology.Freshness{}), map[int]string{}
			var mu sync.Mutex
			return served, p.each(t.Context(), []int{moved, single}, true, func(_ context.Context, name string, of []int) error {
				if name == source && slices.ContainsFunc(of, func(s int) bool { return slices.Contains(lost, s) }) {
					return wire.ErrNoReplica
				}
				mu.Lock()
				defer mu.Unlock()
				for _, s := range of {
					served[s] += name
				}
				return nil
			})
		}
		if served, err := read(moved); err != nil || !maps.Equal(served, map[int]string{moved: other, single: source}) {
			t.Errorf("the shards were read at %v: %v", served, err)
		}
		if served, err := read(moved, single); !errors.Is(err, model.ErrUnavailable) {
			t.Errorf("a shard without a replica was read at %v: %v", served, err)
		}
	})
}

func TestReadAvoidsUnhealthyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, "n1 n2", "n1")
		assign := func(unhealthy string) map[string][]int {
			c.unhealthy = unhealthy
			byNode, _ := c.nodes["n4"].svc.NewRead(topology.Freshness{}).Assign([]int{0, 1})
			return byNode
		}
		require.Equal(t, map[string][]int{"n1": {0, 1}}, assign("n2"))
		require.Equal(t, map[string][]int{"n1": {1}, "n2": {0}}, assign("n1"))
	})
}

func TestRuleReserveOfHandles(t *testing.T) {
	handles, id := newHandles("selections", 8, func(int) {}), uint64(1)
	for i, ctx := range []context.Context{t.Context(), rpc.WithRule(t.Context())} {
		for id < 100 && handles.add(ctx, id, nil, 0) == nil {
			id++
		}
		if got, want := handles.count(), []int{8, 10}[i]; got != want {
			t.Errorf("%d handles are open, want %d", got, want)
		}
	}
}

// TestIsolatedReplica checks that a local replica that has missed a write is used only if the read accepts its age.
func TestIsolatedReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, "n1 n2", "n1 n2")
		n := c.nodes["n1"]
		n.isolated.Store(true)
		c.write("n2", 1)
		for _, test := range []struct {
			wanted topology.Freshness
			series int
			age    time.Duration
		}{
			{topology.Freshness{Level: topology.Stale}, 10, 0},
			{topology.Freshness{Level: topology.Stale, MaxStaleness: 2 * time.Hour}, 0, time.Hour},
			{topology.Freshness{Level: topology.Leader}, 10, 0},
			{topology.Freshness{Level: topology.Linearizable}, 10, 0},
		} {
			ctx, age, err := n.svc.Sync(t.Context(), test.wanted)
			require.NoError(t, err)
			values, err := n.svc.Reader().LabelValues(ctx, "s", everything())
			require.NoError(t, err)
			require.Len(t, values, test.series, "%+v", test.wanted)
			require.Equal(t, test.age, age, "%+v", test.wanted)
		}
	})
}

// TestCountLabelsOfLocalAndRemoteShards compares the sum of the nodes with a count of the merged selection.
func TestCountLabelsOfLocalAndRemoteShards(t *testing.T) {
	for _, placement := range [][]string{{"n1 n2", "n1 n2"}, {"n1 n2", "n2"}, {"n2", "n2"}} {
		synctest.Test(t, func(t *testing.T) {
			c := newFakeCluster(t, placement...)
			c.write("n2", 1)
			r := c.nodes["n1"].svc.Reader()

			for without, series := range map[string]int{"": 10, "s": 1} {
				reqs := []*model.SelectRequest{everything(), everything()}
				want, err := labelcount.Selected(t.Context(), r.SelectStreams, reqs, without)
				require.NoError(t, err)
				got, err := r.CountLabels(t.Context(), reqs, without)
				require.NoError(t, err)

				require.Equal(t, series, got.Series, "%v without %q", placement, without)
				require.Len(t, got.Labels, len(want.Labels))
				for name, values := range want.Labels {
					require.ElementsMatch(t, values, got.Labels[name])
				}
			}
		})
	}
}

// TestPartialRead has a shard whose only replica is on an unreachable node.
func TestPartialRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newFakeCluster(t, "n2", "n9").nodes["n1"].svc
		_, _, err := svc.Sync(t.Context(), topology.Freshness{})
		require.ErrorIs(t, err, model.ErrUnavailable)
		_, _, err = svc.Sync(t.Context(), topology.Freshness{Partial: true, NoWarnings: true})
		require.ErrorIs(t, err, model.ErrUnavailable)
		ctx, _, err := svc.Sync(t.Context(), topology.Freshness{Partial: true})
		require.NoError(t, err)
		require.Equal(t, []string{"shards [1] are missing: no node with a replica can be reached"}, Warnings(ctx))
	})
}
