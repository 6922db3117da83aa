package cluster

import (
	"testing"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
)

// TestEvictedSeriesAtLaggingNode: a node that cannot reach a leader still has the numbers of series
// that the leader has evicted. Its writes must succeed through the third node.
func TestEvictedSeriesAtLaggingNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		c.checkAll()
		leader, lagging := c.leaderOf(0)
		c.net.part(c.peers[leader], c.peers[lagging], true)
		evict := shard.AppendDropOp(nil, []uint32{1, 2, 3, 4, 5, 6, 7, 8, 9, 10})
		if err := c.nodes[leader].node.Commit(t.Context(), []engine.Op{{Shard: 0, Bytes: evict}}); err != nil {
			t.Fatal(err)
		}
		c.mustWrite(lagging, 10, 10)
		c.net.part(c.peers[leader], c.peers[lagging], false)
		c.checkAll()
	})
}
