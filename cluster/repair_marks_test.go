package cluster

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// TestSlowHash delays the hashes of one replica for longer than compareWait, and for more than marksKept comparisons.
//
//tier:long
func TestSlowHash(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		leader, follower := c.leaderOf(0)
		fast := c.nodes[leader].node.groups.get(0)
		jobs := c.nodes[follower].db.Jobs()
		go func() {
			_ = jobs.Run(t.Context(), budget.JobHash, 1, func(context.Context) error { // occupies the slot
				time.Sleep(compareWait + 10*time.Second)
				return nil
			})
		}()
		time.Sleep(time.Millisecond)
		mark := func(token string, names ...string) {
			_, err := fast.answerVerify(wire.PutMark(token, names...))
			require.NoError(t, err)
			time.Sleep(100 * time.Millisecond)
		}
		mark("first", allTime.String())
		require.Len(t, jobs.Status(), 1, "a comparison must not wait for the hash of another shard's move")
		mark("move", leader, follower)
		for i := range 2 * marksKept {
			mark(fmt.Sprint(i), allTime.String())
		}
		require.Len(t, jobs.Status(), 2, "comparisons must not queue up behind the move")

		response, err := fast.answerHash([]byte("move"))
		require.NoError(t, err)
		d := wire.Decode(response)
		want := &markHash{token: "move", index: d.Uvarint(), sum: d.Uvarint()}
		require.NoError(t, d.End(), "the leader must keep its hash")
		sum, ok := fast.hashedBy(t.Context(), follower, want)
		require.True(t, ok)
		require.Equal(t, want.sum, sum)
	})
}

func TestComparisonsStartAnywhereInALargeShard(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2)).Int64N
	m := &shard.Manifest{Blocks: []shard.BlockRef{{MaxT: 10, Bytes: compareBytes}}}
	require.EqualValues(t, int64(math.MaxInt64), firstCompared(m, random))
	m.Blocks = append(m.Blocks, shard.BlockRef{MaxT: 20, Bytes: 3 * compareBytes})
	starts := map[int64]int{}
	for range 1000 {
		starts[firstCompared(m, random)]++
	}
	require.InDelta(t, 250, starts[10], 50)
	require.InDelta(t, 750, starts[20], 50)
}
