package cluster

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

// restartAt stops all nodes, and starts them on new addresses. joins names the node in each one's cluster-join.
func (c *trio) restartAt(addresses, joins map[string]string) {
	c.t.Helper()
	names := slices.Sorted(maps.Keys(c.nodes))
	for _, name := range names {
		c.await("the address of "+name, func() error { return c.knows("n1", name, c.peers[name]) })
	}
	for _, name := range names {
		c.stop(name)
	}
	maps.Copy(c.peers, addresses)
	for name, by := range joins {
		c.joining[name] = c.peers[by]
	}
	for _, name := range names {
		c.start(name)
	}
}

// awaitReconnected waits until every node is ready and reaches every other one, and checks the data.
func (c *trio) awaitReconnected() {
	c.t.Helper()
	for from, m := range c.nodes {
		c.await(from+" to be ready", m.node.Ready)
		for to := range c.nodes {
			c.await("a connection from "+from+" to "+to, func() error { _, err := m.node.hello(c.ctx, to); return err })
			c.await("the address of "+to, func() error { return c.knows(from, to, c.peers[to]) })
		}
	}
	c.mustWrite("n4", 50, 10)
	c.checkAll()
}

//tier:long
func TestAllAddressesChange(t *testing.T) {
	for name, addresses := range map[string]map[string]string{
		"new":     {"n1": "n1:2", "n2": "n2:2", "n3": "n3:2", "n4": "n4:2", "n5": "n5:2"},
		"swapped": {"n1": "n2:1", "n2": "n3:1", "n3": "n4:1", "n4": "n5:1", "n5": "n1:1"},
	} {
		for _, joins := range []map[string]string{{"n4": "n1", "n5": "n3"}, {"n4": "n2", "n5": "n4"}} {
			t.Run(fmt.Sprint(name, joins), func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					c := newQuartet(t, Options{}, 20)
					c.join("n5", "n2")
					c.awaitReconnected()
					c.restartAt(addresses, joins)
					c.awaitReconnected()
				})
			})
		}
	}
}

func TestJoinAddressOfAnotherCluster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, other := newQuartet(t, Options{}, 20), emptyTrio(t, Options{}, nil)
		c.awaitReconnected()
		for _, name := range []string{"n1", "n2", "n3", "n4"} {
			c.stop(name)
			c.peers[name] = name + ":2"
		}
		other.net = c.net // it has the same node names, and takes over the old addresses
		other.startAll()
		for _, name := range []string{"n1", "n2", "n3", "n4"} {
			c.start(name)
		}
		n := c.nodes["n4"].node
		n.addresses.SetHints(n.opts.Join, map[string]string{"earlier": "earlier:1"}) // new hints would replace this
		if got, want := n.queryJoinAddress(), other.nodes["n1"].node.ClusterID(); got != want {
			t.Errorf("the other cluster is %q, want %q", got, want)
		}
		if hint := n.addresses.Lookup("earlier"); len(hint) == 0 || n.ClusterID() != c.nodes["n1"].node.ClusterID() {
			t.Errorf("cluster %s, earlier hint %v", n.ClusterID(), hint)
		}

		c.stop("n4")
		c.joining["n4"] = c.peers["n1"]
		c.start("n4")
		c.awaitReconnected()
		if m, err := other.nodes["n1"].node.clusterMap.Fresh(t.Context()); err != nil || len(m.Nodes) != 3 {
			t.Errorf("the other cluster has the map %+v, error %v", m, err)
		}
	})
}
