package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/shard/model"
)

// TestIsolated: the two nodes that see each other go on, the third refuses writes,
// and comes to the same state when it is back.
func TestIsolated(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{CommitTimeout: 30 * time.Second}) // what is alone knows it sooner
		at := int64(0)
		for _, name := range []string{"n1", "n2", "n3"} {
			c.mustWrite("n1", at, 10)
			c.net.isolate(c.peers[name], true)
			if err := c.nodes[name].db.Flush(context.Background()); err != nil {
				t.Logf("flush while alone: %v", err)
			}
			if err := c.write(name, at+1000, 1); !errors.Is(err, peers.ErrNoQuorum) {
				t.Fatalf("%s answers alone: %v", name, err)
			}
			if _, _, err := c.nodes[name].node.Sync(context.Background(), Wanted{Level: Linearizable}); !errors.Is(err, model.ErrUnavailable) || !strings.Contains(err.Error(), peers.ErrNoQuorum.Error()) {
				t.Fatalf("%s answers a read alone: %v", name, err)
			}
			for other := range c.peers {
				if other != name {
					c.mustWrite(other, at+10, 10)
					break
				}
			}
			c.net.isolate(c.peers[name], false)
			at += 20
			c.await("a write at a node that is back", func() error { return c.write(name, at, 10) })
			at += 10
			c.checkAll()
		}
	})
}

// TestPairApart: two nodes without a link between them, which the third has to both, take
// writes for each other's shards by way of it, and read there what they don't hear of. A
// node without shards reads at those that hear what they must.
func TestPairApart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newQuartet(t, Options{CommitTimeout: 30 * time.Second}, 10)
		at := int64(10)
		for _, pair := range [][2]string{{"n1", "n2"}, {"n2", "n3"}, {"n3", "n1"}} {
			c.net.part(c.peers[pair[0]], c.peers[pair[1]], true)
			for name := range c.peers {
				c.mustWrite(name, at, 10)
				at += 10
			}
			for name := range c.peers {
				c.checkRead(name, Wanted{Level: Linearizable})
			}
			c.net.part(c.peers[pair[0]], c.peers[pair[1]], false)
		}
		c.checkAll()
	})
}
