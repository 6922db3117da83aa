package shard

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestNumbersUnderChurn compares the pages with a map, and checks that their memory follows the number of series.
func TestNumbersUnderChurn(t *testing.T) {
	for seed := range uint64(10) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var n numbers
		want := map[uint32]int64{} // lastT by number
		next := uint32(1)
		forget := func(gone []uint32) {
			for _, no := range gone {
				n.drop(n.get(no))
				require.Nil(t, n.get(no))
				require.NotNil(t, n.seen(no))
				delete(want, no)
			}
			n.forget(gone)
		}

		for range 12 {
			maxGap := []uint32{1, 1, 5, 3 * onPage}[rng.IntN(4)]
			for range rng.IntN(2 * onPage) {
				next += 1 + rng.Uint32N(maxGap)
				want[next] = rng.Int64()
				n.put(next, 0).lastT = want[next]
			}

			share := rng.Float64()
			forget(slices.DeleteFunc(slices.Sorted(maps.Keys(want)), func(uint32) bool { return rng.Float64() > share }))

			var got []uint32
			for s := range n.all {
				if s != n.get(s.no) || s.lastT != want[s.no] {
					t.Fatalf("seed %d: series %d is wrong", seed, s.no)
				}
				got = append(got, s.no)
			}
			require.Equal(t, slices.Sorted(maps.Keys(want)), got, "seed %d", seed)
			require.Equal(t, []int{len(want), len(want)}, []int{n.live, n.held})
		}

		forget(slices.Sorted(maps.Keys(want)))
		require.Zero(t, n.bytes, "seed %d", seed)
	}
}

func TestSurvivorsDoNotRetainPages(t *testing.T) {
	const total, survivors = 20 * onPage, 20 * onPage / 16
	var n numbers
	var gone []uint32
	for no := range uint32(total) {
		if s := n.put(no, 0); no%16 != 0 {
			n.drop(s)
			gone = append(gone, no)
		}
	}

	n.forget(gone)
	require.LessOrEqual(t, n.bytes/survivors, int64(128), "bytes per series")
}
