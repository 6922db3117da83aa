package cluster

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// TestFragmentPages transfers results whose sizes are around the boundaries of pages.
func TestFragmentPages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		c.adjust = func(o *Options) { o.Budget = budget.New(budget.Options{Bytes: 64 << 20}) }
		c.startAll()
		c.mustWrite("n1", 0, 1)
		c.join("n4", "n1")
		n := c.nodes["n4"].node
		for _, size := range []int{0, reads.PageBytes, reads.PageBytes + 1, 3 * reads.PageBytes} {
			want := make([]byte, size)
			_, _ = rand.NewChaCha8([32]byte{}).Read(want) // never fails
			for _, m := range c.nodes {
				m.node.Work(func(context.Context, model.Reader, []byte) ([]byte, error) { return want, nil })
			}
			ctx, _, err := n.Sync(t.Context(), Wanted{Level: Linearizable})
			require.NoError(t, err)
			results, err := n.Reader().Placement().Scatterer.Scatter(ctx, []byte("x"))
			require.NoError(t, err)
			require.NotEmpty(t, results)
			for _, got := range results {
				require.True(t, string(got) == string(want), "got %d bytes, want %d", len(got), size)
			}
			time.Sleep(time.Second)
			for name, m := range c.nodes {
				open, _ := m.node.reads.OpenHandles()
				require.Zero(t, open, name)
				require.Empty(t, m.node.opts.Budget.Status().Reads, name)
			}
		}
	})
}
