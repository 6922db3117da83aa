package cluster

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

// helloCounter is the network of one node. It counts the JSON hellos that the node receives as responses.
type helloCounter struct {
	memHost
	hellos *atomic.Int64
}

func (h helloCounter) Dial(ctx context.Context, name, addr string) (net.Conn, error) {
	conn, err := h.memHost.Dial(ctx, name, addr)
	if err != nil {
		return nil, err
	}
	return helloCountingConn{conn, h.hellos}, nil
}

type helloCountingConn struct {
	net.Conn
	hellos *atomic.Int64
}

func (c helloCountingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.hellos.Add(int64(bytes.Count(b[:n], []byte(`"baseShards"`))))
	return n, err
}

//tier:long
func TestMembersExchangeOnlyCompactProbes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var hellos atomic.Int64
		c := emptyTrio(t, Options{Settings: map[string]Setting{"retention": plainSetting("30d")}}, nil)
		c.adjust = func(o *Options) { o.Network = helloCounter{memHost{c.net, o.Listen}, &hellos} }
		c.startAll()
		c.settle()
		time.Sleep(10 * time.Second)
		require.NotZero(t, hellos.Swap(0), "hellos during the start")

		c.nodes["n1"].node.SetSettings(map[string]Setting{"retention": plainSetting("1y")})
		c.awaitDifferences("retention: 30d on n2, n3; 1y on n1")
		for i := range int64(20) {
			c.mustWrite("n1", i, 1)
			time.Sleep(time.Second)
		}
		c.upkeep() // requests the clocks and the retention reports
		require.Zero(t, hellos.Load())
	})
}

func TestProbeDetectsAnotherProcess(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		n1 := c.nodes["n1"].node
		c.stop("n3")
		c.start("n3")
		c.await("a probe", func() error { _, err := n1.probeNow(c.ctx, "n3"); return err })

		// The restart may fall between two probes.
		n1.probed.Store("n3", probedProcess{life: 2, cluster: n1.ClusterID()})
		response, err := n1.probeNow(c.ctx, "n3")
		require.NoError(t, err)
		require.NotZero(t, response.Now)
		process, compact := n1.probed.Load("n3")
		require.True(t, compact)
		require.Equal(t, c.nodes["n3"].node.life, process.(probedProcess).life)
	})
}

func TestRetentionReportsAreCurrent(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.settle()
		time.Sleep(2 * time.Second) // for the first probes
		reportOfN3 := func() *engine.RetentionReport {
			reports, err := c.nodes["n1"].node.Peers().RetentionReports(c.ctx, false)
			require.NoError(t, err)
			require.Len(t, reports, 2)
			return reports["n3"]
		}
		require.NotEqual(t, 1000*time.Hour, reportOfN3().Proposed.Retention)
		require.NoError(t, c.nodes["n3"].db.SetRetention(c.ctx, engine.RetentionSettings{Retention: 1000 * time.Hour}))
		require.Equal(t, 1000*time.Hour, reportOfN3().Proposed.Retention)

		c.stop("n3")
		c.await("a metadata leader", func() error { _, err := c.nodes["n1"].node.clusterMap.Fresh(c.ctx); return err })
		require.Nil(t, reportOfN3(), "a node that is down agrees to nothing")
	})
}
