// Package nolinger opens TCP connections that discard their undelivered data when they are closed.
//
// By default, the kernel keeps retransmitting that data for minutes. A request that has timed out on a broken link could then
// arrive after the link is repaired, and overwrite the effect of a more recent request.
package nolinger

import (
	"context"
	"errors"
	"net"
)

// DialFunc opens a connection.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer returns a function that connects with dial and disables lingering. If dial is nil, it uses the host's network.
func Dialer(dial DialFunc) DialFunc {
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if tcp, ok := conn.(interface{ SetLinger(int) error }); ok {
			if err := tcp.SetLinger(0); err != nil {
				return nil, errors.Join(err, conn.Close())
			}
		}
		return conn, nil
	}
}
