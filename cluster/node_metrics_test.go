package cluster

import (
	"errors"
	"fmt"
	"testing"

	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// TestOneCutLinkIsNoOutage: a node that only the metadata's leader does not reach is not down, and
// its groups have leaders. Both change when no node reaches it.
func TestOneCutLinkIsNoOutage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 1)
		var leader, follower string
		c.await("one cut link", func() error {
			if leader == "" || !c.nodes[leader].node.LeadsMetadata() { // leaders are spread at times
				c.net.part(c.peers[leader], c.peers[follower], false)
				leader, follower = c.leaderOf(wire.MetaGroup)
				c.net.part(c.peers[leader], c.peers[follower], true)
			}
			l, f := c.nodes[leader].node, c.nodes[follower].node
			if l.peers.Link(follower).Up() || f.groups.meta().leader() != "" {
				return errors.New("they have not noticed it")
			}
			if down, unled := l.Down(), f.withoutLeader(); len(down) > 0 || unled > 0 {
				return fmt.Errorf("%v are down, %d groups have no leader", down, unled)
			}
			return nil
		})
		c.net.isolate(c.peers[follower], true)
		c.await("a node that is cut off", func() error {
			for _, m := range c.nodes {
				if _, down := m.node.Down()[follower]; down && c.nodes[follower].node.withoutLeader() > 0 {
					return nil
				}
			}
			return errors.New("it is not down, or knows all leaders")
		})
	})
}
