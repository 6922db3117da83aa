package app

import (
	"context"
	"net"

	"github.com/strandline-db/strandline/cluster/rpc"
)

// dialFunc opens an outgoing connection. A nil value leaves each client its own dialer.
type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// DialContext implements webhook.Dialer.
func (d dialFunc) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return d(ctx, network, address)
}

// dialerOf returns the dialer of Config.Network, which may be nil.
func dialerOf(n rpc.Network) dialFunc {
	if n == nil {
		return nil
	}
	return func(ctx context.Context, _, address string) (net.Conn, error) { return n.Dial(ctx, "", address) }
}

// openListener returns the listener of the HTTP server, or nil if only Server.Handler passes requests to it.
func (e *environment) openListener() (net.Listener, error) {
	switch {
	case e.host.Listener != nil:
		return e.host.Listener, nil
	case e.host.embedded && !e.cfg.IsSet("listen"):
		if e.cfg.ClusterNode != "" {
			return nil, errClusterWithoutListener
		}
		return nil, nil
	case e.host.Network != nil:
		return e.host.Network.Listen(e.cfg.Listen)
	}
	return net.Listen("tcp", e.cfg.Listen)
}
