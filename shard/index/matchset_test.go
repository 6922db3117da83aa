package index

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMatchSetAgreesWithIntersect(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	random := func(from, span uint32) (ids []uint32) {
		for range rng.IntN(2 * shortList) {
			ids = append(ids, from+rng.Uint32N(span))
		}
		return SortSet(ids)
	}
	for range 50 {
		set := MatchSet{IDs: random(200, 500)}
		for range 50 {
			list := random(0, 1000)
			var got []uint32
			set.AnyCommon(list, func(id uint32) bool {
				got = append(got, id)
				return false
			})
			require.Equal(t, intersect(nil, list, set.IDs), got)
			require.Equal(t, len(got) > 0, set.AnyCommon(list, func(uint32) bool { return true }))
		}
	}
}
