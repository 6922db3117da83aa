package peers_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/peers/peerstest"
	"github.com/strandline-db/strandline/cluster/rpc"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestAddressBook(t *testing.T) {
	b := peers.NewAddressBook(map[string]string{"n2": "seed:1"})
	b.SetHints("n3", map[string]string{"n2": "outdated:1"})
	b.SetHints("n3", map[string]string{"n2": "hint:1", "n4": "hint:2"})
	b.SetHints("n4", map[string]string{"n2": "seed:1"})
	b.SetListed("n2", "listed:1")
	b.SetGreeted("n2", "greeted:1")
	require.Equal(t, []string{"greeted:1", "listed:1", "seed:1", "hint:1"}, b.Lookup("n2"))
	require.Equal(t, []string{"host:1"}, b.Lookup("host:1"))
	require.Empty(t, b.Lookup("n5"))
	require.Equal(t, map[string]string{"n1": "self:1", "n2": "greeted:1"}, b.Advertised("n1", "self:1"))
}

func TestSourceAddress(t *testing.T) {
	b := peers.NewAddressBook(map[string]string{"n2": "n2.nodes:9701"})
	removeOld := b.AddSource("n2", "n2.nodes:9701", "192.0.2.1:50000")
	removeFirst := b.AddSource("n2", "n2.nodes:9701", "[2001:db8::2]:50000")
	removeSecond := b.AddSource("n2", "n2.nodes:9701", "[2001:db8::2]:50001")
	want := []string{"n2.nodes:9701", "[2001:db8::2]:9701"}
	require.Equal(t, want, b.Lookup("n2"), "addresses while a connection of the previous process is still open")
	removeOld()
	removeFirst()
	require.Equal(t, want, b.Lookup("n2"), "addresses while one connection remains")
	removeSecond()
	require.Equal(t, want[:1], b.Lookup("n2"), "addresses without a connection")

	b.AddSource("n2", "192.0.2.3:9701", "192.0.2.4:50000")
	b.AddSource("n2", "n2.nodes:9701", "127.0.0.6:50000")
	require.Equal(t, want[:1], b.Lookup("n2"), "addresses after an advertised IP address, and after a local proxy")
}

func TestPoolCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		echo := func(name string) peers.Handler {
			return func(_ context.Context, _ *rpc.Wire, m *rpc.Message, respond func([]byte, error)) {
				respond(append([]byte(name), m.Data...), nil)
			}
		}
		var network peerstest.Network
		p := network.Add(t, "n1", echo("n1"))
		network.Add(t, "n2", echo("n2"))
		for _, name := range []string{"n1", "n2"} {
			got, err := p.Call(t.Context(), name, rpc.KindStatus, 0, []byte("?"))
			require.NoError(t, err)
			require.Equal(t, name+"?", string(got))
		}
		_, err := p.Call(t.Context(), "n3", rpc.KindStatus, 0, nil)
		require.ErrorIs(t, err, rpc.ErrDown)
		require.Equal(t, []string{"n2"}, p.Connected())
		require.NotSame(t, p.Link("n2"), p.Bulk("n2"))
	})
}

// oneGroup is a group whose voters are all nodes.
type oneGroup []string

func (g oneGroup) Nodes() []string        { return g }
func (g oneGroup) Voters(uint64) []string { return g }
func (oneGroup) Leaderless() bool         { return false }

// TestLiveness has a group of three nodes, of which n3 is down. A request must fail when n2 hangs too.
func TestLiveness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network peerstest.Network
		var hung atomic.Bool
		network.Add(t, "n2", func(_ context.Context, _ *rpc.Wire, _ *rpc.Message, respond func([]byte, error)) {
			if !hung.Load() {
				respond(nil, nil)
			}
		})
		l := peers.NewLiveness(network.Add(t, "n1", nil), oneGroup{"n1", "n2", "n3"}, time.Second)
		go l.Run(t.Context())
		ctx, cancel := l.WithQuorum(t.Context(), time.Hour, []uint64{0})
		defer cancel()

		time.Sleep(time.Minute)
		require.NoError(t, ctx.Err())
		require.False(t, l.Unresponsive("n2"))
		require.True(t, l.Unresponsive("n3"))

		hung.Store(true)
		<-ctx.Done()
		require.Equal(t, peers.ErrNoQuorum, context.Cause(ctx))
	})
}
