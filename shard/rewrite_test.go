package shard

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// RewriteKeys with Number has the same result as Translate.
func TestRewriteKeys(t *testing.T) {
	s := headWithSeries(t, "a", "b")
	number := func(key []byte) (uint32, []byte) { return s.Number(key), key }
	op := earlier(keysNamed("b", "new", "a"), 0, 0)
	got, ok := RewriteKeys(nil, op, number)
	require.True(t, ok)
	require.Equal(t, s.Translate(op), got)
	require.Less(t, len(got), len(op))
	for _, invalid := range [][]byte{nil, op[:len(op)-1], AppendDropOp(nil, []uint32{1})} {
		_, ok := RewriteKeys(nil, invalid, number)
		require.False(t, ok)
	}
}

func FuzzEvictedNumbers(f *testing.F) {
	f.Add(AppendDropOp(nil, []uint32{1, 300}))
	f.Add([]byte{opDrop, 200})
	f.Fuzz(func(t *testing.T, op []byte) {
		want := append(EvictedNumbers(op), 7)
		require.Equal(t, want, EvictedNumbers(AppendDropOp(nil, want)))
	})
}
