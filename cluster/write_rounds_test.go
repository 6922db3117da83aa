package cluster

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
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

// The writes that reach a busy leader between two of its ticks share one entry per shard, although they arrive at
// different times.
func TestConcurrentWritersShareEntries(t *testing.T) {
	t.Parallel()
	withFleet(t, "------", Options{}, func(t *testing.T, c *fleet) {
		const ticks = 30
		leader := c.first().opts.proposalRounds()
		nextTick := func() time.Time {
			return time.Now().Add(clock.UntilMultiple(time.Now().Add(-leader.Offset), leader.Tick))
		}
		var writers sync.WaitGroup
		writeAt := func(name string, at time.Time) {
			writers.Go(func() {
				time.Sleep(time.Until(at))
				_, err := c.store(c.nodes[name], paddedBatch(80, c.next.Add(1)))
				assert.NoError(t, err)
			})
		}

		// The first write of a node is repeated, because the leaders do not know its fingerprints yet.
		for _, name := range c.names() {
			writeAt(name, nextTick())
			writers.Wait()
		}

		// Commits take no virtual time, so the order of goroutines would decide whether writes overlap. While the disks
		// hang, they must overlap, which makes every leader busy.
		time.Sleep(time.Until(nextTick()))
		hang := make(chan struct{})
		for _, m := range c.nodes {
			m.hang.Store(&hang)
		}
		for _, name := range c.names() {
			writeAt(name, time.Now())
		}
		synctest.Wait()
		close(hang)
		writers.Wait()

		// Each writer selects a time in the second half of every tick. An earlier write would count as a reaction to the
		// previous response, and could start a round early.
		before := c.shardEntries()
		rng := rand.New(rand.NewPCG(1, 2))
		halfTick := leader.Tick / 2
		start := nextTick()
		for range ticks {
			for _, name := range c.names() {
				writeAt(name, start.Add(halfTick+time.Duration(rng.Int64N(int64(halfTick)))))
			}
			writers.Wait()
			start = start.Add(leader.Tick)
		}

		require.EqualValues(t, ticks*fleetShards, c.shardEntries()-before)
		c.checkAll()
	})
}

// shardEntries returns the total length of the Raft logs of all shards, as their leaders report it.
func (c *fleet) shardEntries() (sum uint64) {
	for _, m := range c.nodes {
		for _, g := range m.node.groups.running() {
			if g.id != wire.MetaGroup && g.leads() {
				sum += g.raft.LastIndex()
			}
		}
	}
	return sum
}
