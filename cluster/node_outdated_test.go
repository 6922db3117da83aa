package cluster

import (
	"encoding/binary"
	"hash/crc32"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// outdatedNetwork is the network of a node that reports an earlier protocol version. With version 0, it never sends
// rpc.KindProtocol, like release 0.5.0.
type outdatedNetwork struct {
	rpc.Network
	version byte
}

func (n outdatedNetwork) Listen(addr string) (net.Listener, error) {
	l, err := n.Network.Listen(addr)
	return outdatedListener{l, n.version}, err
}

type outdatedListener struct {
	net.Listener
	version byte
}

func (l outdatedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return outdatedConn{conn, l.version}, err
}

type outdatedConn struct {
	net.Conn
	version byte
}

// Write changes rpc.KindProtocol, which starts its frame.
func (c outdatedConn) Write(frame []byte) (int, error) {
	body := frame[rpc.FrameHeader:]
	if rpc.Kind(body[0]) != rpc.KindProtocol {
		return c.Conn.Write(frame)
	}

	const versionOffset = 4 // after the kind, request number, group and length
	body[versionOffset] = c.version
	if c.version == 0 {
		body[0] = byte(rpc.KindAnswer) // a response for which no request waits
	}
	binary.LittleEndian.PutUint32(frame[4:], crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	return c.Conn.Write(frame)
}

// restartWithProtocol restarts nodes with an earlier protocol version, and waits until the others have probed them.
func (c *trio) restartWithProtocol(version byte, names ...string) {
	c.adjust = func(o *Options) { o.Network = outdatedNetwork{memHost{c.net, o.Listen}, version} }
	for _, name := range names {
		c.stop(name)
		c.start(name)
	}
	c.adjust = nil
	time.Sleep(10 * time.Second)
}

func TestOutdatedMemberCountsAsDown(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const remedy = "runs a version of strandline older than 0.7.0, which cannot share a cluster with versions after 0.7.0; upgrade all nodes to 0.7.0 first"
		c := newTrio(t, Options{})
		n1 := c.nodes["n1"].node
		c.restartWithProtocol(1, "n3")
		for from, to := range map[string]string{"n1": "n3", "n3": "n1"} {
			_, err := c.nodes[from].node.peers.Call(t.Context(), to, rpc.KindTerms, 0, nil)
			require.ErrorIs(t, err, model.ErrUnavailable, "from %s", from)
			require.ErrorContains(t, err, "node n3 "+remedy, "from %s", from)
		}
		require.False(t, n1.peers.Reachable("n3"))
		require.NoError(t, n1.Ready())
		c.mustWrite("n1", 0, 10)

		c.restartWithProtocol(0, "n2")
		require.False(t, n1.peers.Reachable("n2"))
		require.ErrorContains(t, n1.Ready(), remedy)

		c.restartWithProtocol(2, "n2", "n3")
		for _, m := range c.nodes {
			c.await("readiness after the upgrade", m.node.Ready)
		}
		c.mustWrite("n3", 10, 10)
		c.checkAll()
	})
}

func TestJoinRequestOfOutdatedNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := newTrio(t, Options{}).nodes["n1"].node
		join := func(fields string) error {
			_, err := n.answerEnter(t.Context(), []byte(`{"name":"n4","incarnation":"4","address":"n4:1","shards":4,"pairLabel":"",`+fields+`}`))
			return err
		}
		err := join(`"level":10`) // release 0.6.0
		require.ErrorIs(t, err, ErrIdentity)
		require.ErrorIs(t, err, errOutdated)
		require.NotContains(t, n.clusterMap.Current().Nodes, "n4")
		require.ErrorIs(t, join(`"level":9,"held":true`), errOutdated, "0.6.0 with max-feature-level")
		require.NoError(t, join(`"protocol":2,"level":11`), "the request of 0.7.0")
	})
}
