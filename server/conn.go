package server

import (
	"errors"
	"io"
	"net"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/socket"
)

// lingerTime is how long a client may continue to send a body that the server has rejected.
const lingerTime = 30 * time.Second

// headerSkippedLength has the length of a body that skipBody has removed from a request. A client cannot send it,
// because the name has a colon.
const headerSkippedLength = ":declared"

// skipBody keeps fasthttp from reading the body of a request, and closes the connection after the response.
func skipBody(h *fasthttp.RequestHeader) {
	h.Set(headerSkippedLength, strconv.Itoa(h.ContentLength()))
	h.SetContentLength(0)
	h.Del("Expect")
	h.SetConnectionClose()
}

// lingerIfBody calls linger if the request has a body, which may be unread.
func lingerIfBody(rc *fasthttp.RequestCtx) {
	if rc.RequestBodyStream() != nil || len(rc.Request.Header.Peek(headerSkippedLength)) > 0 {
		linger(rc)
	}
}

// linger closes the connection after the response, in a way that lets the client read the response.
func linger(ctx *fasthttp.RequestCtx) {
	ctx.SetConnectionClose()
	if c, ok := socket.Bottom(ctx.Conn()).(*conn); ok {
		c.lingers.Store(true)
	}
}

// conn is a connection that may be closed while the peer is still sending. The kernel then
// resets the connection, which discards a response that the peer has not read yet.
type conn struct {
	net.Conn
	inProcess bool // it is from the handler of an embedding program
	head      headReader
	lingers   atomic.Bool
	mute      atomic.Bool // nothing more is sent
	// writes limits how long Write waits, until a caller sets a write deadline of its own. That
	// happens when the connection is hijacked and when TLS closes it.
	writes      idleDeadline
	ownDeadline atomic.Bool
}

// isInProcess reports whether a connection is from the handler of an embedding program.
func isInProcess(c net.Conn) bool {
	bottom, ok := socket.Bottom(c).(*conn)
	return ok && bottom.inProcess
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) { return c.head.read(c.Conn, b) }

func (c *conn) headReader() *headReader { return &c.head }

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if c.mute.Load() {
		return len(b), nil
	}
	if c.ownDeadline.Load() {
		return c.Conn.Write(b)
	}
	return c.writes.write(c.Conn, b)
}

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	c.ownDeadline.Store(true)
	return c.Conn.SetDeadline(t)
}

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error {
	c.ownDeadline.Store(true)
	return c.Conn.SetWriteDeadline(t)
}

// Close implements net.Conn. If the connection lingers, it closes the sending side first, and
// discards input until the peer closes its side.
func (c *conn) Close() error {
	if c.lingers.Swap(false) && c.closeWrite() == nil && c.SetReadDeadline(time.Now().Add(lingerTime)) == nil {
		_, _ = io.Copy(io.Discard, c.Conn) // until the peer closes or the deadline expires
	}
	return c.Conn.Close()
}

func (c *conn) closeWrite() error {
	if inner, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return inner.CloseWrite()
	}
	return errors.ErrUnsupported
}

// The following methods expose the optional methods of the connection to package socket and to live queries.

// SyscallConn implements syscall.Conn.
func (c *conn) SyscallConn() (syscall.RawConn, error) {
	if inner, ok := c.Conn.(syscall.Conn); ok {
		return inner.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// SetLinger is that of net.TCPConn. It has no effect on other connections.
func (c *conn) SetLinger(seconds int) error {
	if inner, ok := c.Conn.(interface{ SetLinger(int) error }); ok {
		return inner.SetLinger(seconds)
	}
	return nil
}

// SetWriteBuffer is that of net.TCPConn. It has no effect on other connections.
func (c *conn) SetWriteBuffer(bytes int) error {
	if inner, ok := c.Conn.(interface{ SetWriteBuffer(int) error }); ok {
		return inner.SetWriteBuffer(bytes)
	}
	return nil
}

// PeerClosed reports whether the peer has closed a connection that has no file descriptor.
func (c *conn) PeerClosed() bool {
	inner, ok := c.Conn.(interface{ PeerClosed() bool })
	return ok && inner.PeerClosed()
}
