package e2e

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestClusterSeriesLimit checks that the default max-series grows with the cluster, and that an explicit value does not.
func TestClusterSeriesLimit(t *testing.T) {
	t.Parallel()
	maxSeries := func(s *strandline) int {
		var flags map[string]string
		require.NoError(t, getJSON(t.Context(), s.base+"/api/v1/status/flags", &flags))
		n, err := strconv.Atoi(flags["max-series"])
		require.NoError(t, err)
		return n
	}
	oneNode := maxSeries(serve(t, t.TempDir()))
	c := formClusterIn(t, "abcd", program, "--shards=4")
	awaitLimit := func(node, want int) {
		t.Helper()
		await(t, fmt.Sprintf("the limit of n%d", node+1), func() error {
			if got := maxSeries(c.nodes[node]); got != want {
				return fmt.Errorf("got %d, want %d", got, want)
			}
			return nil
		})
	}
	for i := range c.nodes {
		awaitLimit(i, oneNode*4/3)
	}

	c.nodes[0].terminate(t)
	c.flags = append(c.flags, "--max-series=3000")
	c.launch(t, 0, program)
	awaitReady(t, c.nodes[0].child, c.nodes[0].base+"/-/ready")
	require.Equal(t, 3000, maxSeries(c.nodes[0]))
}
