package cluster

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/wire"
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

// Write changes the version in the response to a hello, and in rpc.KindProtocol, which starts its frame.
func (c outdatedConn) Write(frame []byte) (int, error) {
	const versionOffset = 4 // after the kind, request number, group and length
	body := frame[rpc.FrameHeader:]
	field := func(version byte) []byte { return fmt.Appendf(nil, `"protocol":%d`, version) }

	switch at := bytes.Index(body, field(wire.ProtocolVersion)); {
	case rpc.Kind(body[0]) == rpc.KindProtocol && c.version == 0:
		body[0] = byte(rpc.KindAnswer) // a response for which no request waits
	case rpc.Kind(body[0]) == rpc.KindProtocol:
		body[versionOffset] = c.version
	case at >= 0:
		copy(body[at:], field(c.version))
	default:
		return c.Conn.Write(frame)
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
		const remedy = "runs a version of strandline older than 0.8.0, which cannot share a cluster with versions after 0.8.0; upgrade all nodes to 0.8.0 first"
		c := newTrio(t, Options{})
		n1 := c.nodes["n1"].node
		c.restartWithProtocol(2, "n3") // release 0.7.0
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

		c.restartWithProtocol(3, "n2", "n3") // release 0.8.0
		for _, m := range c.nodes {
			c.await("readiness after the upgrade", m.node.Ready)
		}
		c.mustWrite("n3", 10, 10)
		c.checkAll()
	})
}

func TestBootstrapWaitsForOutdatedPeer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var reported atomic.Bool
		c := emptyTrio(t, Options{OnWait: func(why string) {
			if strings.Contains(why, "n3 (which runs a version of strandline older than 0.8.0") {
				reported.Store(true)
			}
		}}, nil)
		setProtocol := func(version byte) {
			c.adjust = func(o *Options) {
				if o.Name == "n3" {
					o.Network = outdatedNetwork{memHost{c.net, o.Listen}, version}
				}
			}
		}

		setProtocol(2) // release 0.7.0
		first := c.opening("n1")
		second := c.opening("n2")
		c.start("n3")
		time.Sleep(5 * time.Second)
		require.True(t, reported.Load())
		require.Empty(t, first.ended)
		require.Empty(t, second.ended)

		c.stop("n3")
		setProtocol(3) // release 0.8.0
		c.start("n3")
		c.opened(first)
		c.opened(second)
		c.mustWrite("n1", 0, 10)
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
		require.ErrorIs(t, join(`"protocol":2,"level":11`), errOutdated, "the request of 0.7.0")
		require.NoError(t, join(`"protocol":3,"level":12`), "the request of 0.8.0")
	})
}
