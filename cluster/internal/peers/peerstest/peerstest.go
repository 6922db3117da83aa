// Package peerstest connects peers.Pools in memory, for tests.
package peerstest

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"testing"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// Network routes the requests of pools to handlers. It is safe for concurrent use.
type Network struct {
	Errors   []error  // see rpc.LinkOptions
	handlers sync.Map // by node name
}

// Add adds a node whose requests go to h, and returns its pool. Its connections end with the test.
func (n *Network) Add(t testing.TB, name string, h peers.Handler) *peers.Pool {
	n.handlers.Store(name, h)
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	return peers.NewPool(t.Context(), &wg, name, &rpc.LinkOptions{
		Network: dialer{n: n, ctx: t.Context(), wg: &wg}, Buffers: &rpc.Buffers{}, Logger: slog.New(slog.DiscardHandler), Errors: n.Errors,
		Addresses: func(to string) []string { return []string{to + ":1"} },
		Greet:     func(net.Conn, string) error { return nil },
		Gone:      func(string) {},
		Warn:      func() bool { return false },
	}, h)
}

type dialer struct {
	rpc.Network // Listen is not used
	n           *Network
	ctx         context.Context
	wg          *sync.WaitGroup
}

// Dial implements rpc.Network.
func (d dialer) Dial(_ context.Context, name, _ string) (net.Conn, error) {
	h, ok := d.n.handlers.Load(name)
	if !ok {
		return nil, net.ErrClosed
	}
	client, server := net.Pipe()
	w := rpc.NewWire(server, &rpc.Buffers{})
	w.Errors = d.n.Errors
	d.wg.Go(func() { _ = w.Write() }) // the client reports failures
	d.wg.Go(func() {
		defer w.Close()
		_ = w.Read(func(m *rpc.Message) {
			if respond := w.Responder(d.ctx, m); m.Kind == rpc.KindHello { // a ping
				respond(nil, nil)
			} else {
				h.(peers.Handler)(d.ctx, w, m, respond)
			}
		})
	})
	return client, nil
}
