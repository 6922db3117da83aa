package model

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each split must move half of the parent's hashes to the new shard, and nothing else.
func TestLayoutSplitsOneShard(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	hashes := make([]uint64, 1<<15)
	for i := range hashes {
		hashes[i] = rng.Uint64()
	}
	for _, base := range []int{1, 2, 3, 5, 8} {
		for child := base; child < 5*base+3; child++ {
			before, after := Layout{base, child}, Layout{base, child + 1}
			parent, counts := after.Parent(child), make([]int, after.Shards)
			for _, h := range hashes {
				from, to := before.ShardOf(h), after.ShardOf(h)
				if counts[to]++; from != to && (from != parent || to != child) {
					t.Fatalf("%+v moves a hash from shard %d to %d", after, from, to)
				}
			}
			for shard, n := range counts {
				require.InEpsilon(t, len(hashes)/after.Share(shard), n, 0.2, "%+v, shard %d", after, shard)
				if shard == parent || shard == child {
					require.Equal(t, after.Shards, after.LastSplit(shard))
				} else {
					require.Equal(t, before.LastSplit(shard), after.LastSplit(shard))
				}
			}
			family := after.Family()
			require.Equal(t, child, family[slices.Index(family, parent)+1])
			slices.Sort(family)
			require.Len(t, slices.Compact(family), after.Shards)
		}
		require.Zero(t, Layout{base, base}.LastSplit(base-1))
	}
}
