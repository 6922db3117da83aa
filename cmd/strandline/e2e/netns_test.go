package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/bench/peers"
)

// netns is a network whose hosts, numbered from 1, each have their own network namespace.
type netns struct{ *peers.Network }

// newNetns creates the namespaces, and deletes them when the test ends. Without the permission,
// the test is skipped, or fails if CI is true.
func newNetns(t *testing.T, hosts int) *netns {
	t.Helper()
	n := &netns{}
	need(t, "run as root, and apt-get install iproute2", func() (_ string, err error) {
		n.Network, err = peers.NewNetwork(hosts)
		return "", err
	})
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	return n
}

// drop silently discards the packets of the flows until restore is called.
func (n *netns) drop(t *testing.T, flows ...peers.Flow) (restore func()) {
	t.Helper()
	undo, err := n.Drop(flows...)
	require.NoError(t, err)
	return func() { require.NoError(t, undo()) }
}

// cutting returns a fault that drops the packets in the given directions between the hosts of a trio.
func (n *netns) cutting(name string, directions func(host int) [][2]int) fault {
	return fault{name, func(t *testing.T, _ *trio, i int) func() {
		var flows []peers.Flow
		for _, d := range directions(i + 1) {
			flows = append(flows, peers.Flow{From: d[0], To: d[1]})
		}
		return n.drop(t, flows...)
	}}
}

func (n *netns) faults() []fault {
	next := func(i int) (a, b int) { return i%3 + 1, (i+1)%3 + 1 }
	return []fault{killed, paused,
		n.cutting("partition", func(i int) [][2]int { a, b := next(i); return [][2]int{{i, a}, {a, i}, {i, b}, {b, i}} }),
		n.cutting("mute", func(i int) [][2]int { a, b := next(i); return [][2]int{{i, a}, {i, b}} }),
		n.cutting("deaf", func(i int) [][2]int { a, b := next(i); return [][2]int{{a, i}, {b, i}} }),
		n.cutting("one way", func(i int) [][2]int { a, _ := next(i); return [][2]int{{i, a}} }),
		{"unplugged", func(t *testing.T, _ *trio, i int) func() {
			port := fmt.Sprintf("link set port%d ", i+1)
			require.NoError(t, n.IP(peers.SwitchHost, port+"down"))
			return func() { require.NoError(t, n.IP(peers.SwitchHost, port+"up")) }
		}},
	}
}

// inNetns starts a trio on the hosts.
func inNetns(t *testing.T, n *netns) *trio {
	t.Helper()
	c := &trio{dir: t.TempDir(), more: func(string) []string { return []string{"--insecure", "--cluster-insecure"} }}
	var members []string
	for i := range c.nodes {
		c.addrs[i] = n.Addr(i+1) + ":9595"
		c.command[i] = n.Command(i + 1)
		members = append(members, fmt.Sprintf("n%d=%s:9701", i+1, n.Addr(i+1)))
	}
	c.peers = strings.Join(members, ",")
	c.form(t)
	return c
}

// TestPartitions is fault 11 on three hosts: nodes are killed, paused and cut off, in
// silence, in both directions or one.
//
//tier:faults,soak
func TestPartitions(t *testing.T) {
	t.Parallel()
	n := newNetns(t, 3)
	c := inNetns(t, n)
	c.suffer(t, 12, rounds(10, 500), n.faults())
	for i := range c.nodes {
		c.nodes[i].terminate(t)
	}
}
