package shard

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFinishedHotWindowIsDenser(t *testing.T) {
	// mergedBytes flushes half a day in 12 parts, and compacts it at the given time.
	mergedBytes := func(now int64) int64 {
		w, r := newDaysWorld(t, 1)
		w.must(r.Close())
		r.opts.WarmAfter = r.opts.ColdAfter
		w.open(r)
		for hour := range int64(12) {
			w.writeKinds("a", hour*hourMillis, (hour+1)*hourMillis)
			w.must2(r.Flush(t.Context()))
		}

		w.must(r.Maintain(t.Context(), time.UnixMilli(now)))
		require.Equal(t, [3]int{Hot: 1}, r.Stats().Blocks)
		w.check(r)
		return blockBytes(r)
	}
	require.Less(t, mergedBytes(25*hourMillis), mergedBytes(23*hourMillis)*97/100)
}
