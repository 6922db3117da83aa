package inprocess

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
)

// Listener is a net.Listener for the requests of its handlers.
type Listener struct {
	conns     chan net.Conn
	closed    chan struct{}
	closeOnce sync.Once
	// hosts is shared by all handlers, because a program may create one per request.
	hosts hostServers
}

// Listen returns a Listener.
func Listen() *Listener {
	return &Listener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It is idempotent, and does not affect open connections.
func (l *Listener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return address{} }

// InProcess marks a listener whose connections need no TLS.
func (l *Listener) InProcess() {}

type address struct{}

func (address) Network() string { return "memory" }
func (address) String() string  { return "in-process" }

// dial opens a connection on behalf of the client with the given address.
func (l *Listener) dial(ctx context.Context, client net.Addr) (net.Conn, error) {
	clientEnd, serverEnd := net.Pipe()
	c := &clientConn{Conn: clientEnd}
	select {
	case l.conns <- &serverConn{Conn: serverEnd, peer: c, remote: client}:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

type clientConn struct {
	net.Conn
	closed atomic.Bool
}

// Write discards its input after the server has closed the connection. The server can reject a request without reading
// its body, and http.Transport would then report the failed write instead of the response.
func (c *clientConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if errors.Is(err, io.ErrClosedPipe) && !c.closed.Load() {
		return len(b), nil
	}
	return n, err
}

func (c *clientConn) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

type serverConn struct {
	net.Conn
	peer   *clientConn
	remote net.Addr
}

func (c *serverConn) RemoteAddr() net.Addr { return c.remote }

// PeerClosed reports whether the client has disconnected. It does not consume data.
func (c *serverConn) PeerClosed() bool { return c.peer.closed.Load() }
