package placement

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDefaultShards(t *testing.T) {
	for nodes, want := range map[int]int{0: 8, 1: 8, 3: 8, 4: 16, 6: 32, 8: 32, 12: 64, 30: 128, 100: 512, 5000: MaxShards} {
		require.Equal(t, want, DefaultShards(nodes), "%d nodes", nodes)
		require.False(t, SplitIsDue(want, nodes), "%d nodes", nodes)
	}
	require.False(t, SplitIsDue(1, 3))
	require.False(t, SplitIsDue(8, 4))
	require.True(t, SplitIsDue(8, 5))
}
