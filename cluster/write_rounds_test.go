package cluster

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// Followers whose disks hang still respond to heartbeats, so the leader stays in office and Raft keeps all its
// entries in memory. Writes that time out must not accumulate there.
func TestUncommittedWritesAreLimited(t *testing.T) {
	for name, x := range map[string]struct {
		via        string
		keyBytes   int
		maxEntries int
	}{
		"local":     {"n1", 50_000, 5}, // 200,000 bytes, and one write that may exceed them
		"forwarded": {"n2", 50_000, 5},
		"small":     {"n1", 10, maxEntriesInFlight + 1},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := emptyTrio(t, Options{MemoryBytes: 900_000}, nil)
				c.engine = func(_ string, o *engine.Options) { o.Shards = 1 }
				c.startAll()
				c.settle()
				c.mustWrite("n1", 0, 1)
				hang := make(chan struct{})
				release := sync.OnceFunc(func() { close(hang) })
				defer release()
				c.nodes["n2"].hang.Store(&hang)
				c.nodes["n3"].hang.Store(&hang)
				for range 100 {
					ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
					err := c.nodes[x.via].node.Commit(ctx, []engine.Op{{Bytes: unlimited(keyWith("m", x.keyBytes))}})
					cancel()
					require.ErrorIs(t, err, model.ErrUnavailable)
				}
				g := c.nodes["n1"].node.groups.get(0)
				require.Equal(t, raft.Leader, g.raft.State())
				require.LessOrEqual(t, int(g.raft.LastIndex()-g.raft.CommitIndex()), x.maxEntries)

				release()
				c.mustWrite(x.via, 1, 1)
				time.Sleep(time.Second)
				require.Zero(t, g.node.pendingBytes.Load())
				require.Zero(t, g.pendingBytes.Load())
			})
		})
	}
}

func TestStuckGroupLeavesMemoryForOthers(t *testing.T) {
	n := &Node{opts: Options{MemoryBytes: 9000}} // 2,000 bytes for pending writes
	for id := range uint64(4) {
		n.groups.put(&group{node: n, id: id})
	}
	accepted := func(id uint64) (writes int) {
		for n.groups.get(id).reserve(&proposal{op: make([]byte, 100)}) == nil {
			writes++
		}
		return writes
	}
	require.Equal(t, []int{20, 5, 5}, []int{accepted(0), accepted(1), accepted(2)})
}

// Writers that pause for different times between their requests still share entries.
func TestConcurrentWritersShareEntries(t *testing.T) {
	t.Parallel()
	withFleet(t, "------", Options{}, func(t *testing.T, c *fleet) {
		const requests = 30
		entries := func() (sum uint64) {
			for _, m := range c.nodes {
				for _, g := range m.node.groups.running() {
					if g.id != wire.MetaGroup && g.leads() {
						sum += g.raft.LastIndex()
					}
				}
			}
			return sum
		}
		before := entries()
		var wg sync.WaitGroup
		for i, name := range c.names() {
			wg.Go(func() {
				rng := rand.New(rand.NewPCG(1, uint64(i)))
				for range requests {
					if _, err := c.store(c.nodes[name], paddedBatch(80, c.next.Add(1))); err != nil {
						t.Error(err)
					}
					time.Sleep(time.Duration(rng.IntN(12)) * time.Millisecond)
				}
			})
		}
		wg.Wait()
		perShard := float64(entries()-before) / fleetShards / float64(requests*len(c.nodes))
		t.Logf("%.2f entries per request and shard", perShard)
		require.Less(t, perShard, 0.45) // the minimum is 1/6
		c.checkAll()
	})
}
