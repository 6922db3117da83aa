package simnet

import (
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// conn is one end of a connection.
type conn struct {
	network       *Network
	local, remote string
	peer          *conn
	closed        chan struct{}
	closeOnce     sync.Once
	noLinger      atomic.Bool
	wake          chan struct{} // signals to Read that the queue or the deadline has changed
	mu            struct {
		sync.Mutex
		queue       []segment // from the peer, in order
		lastArrival time.Time
		deadline    time.Time
	}
}

// segment is the data of one write, or the end of the stream.
type segment struct {
	arrival  time.Time
	data     []byte
	observed bool
	err      error
}

func newConnPair(n *Network, from, to string) (local, remote *conn) {
	local = &conn{network: n, local: from, remote: to, closed: make(chan struct{}), wake: make(chan struct{}, 1)}
	remote = &conn{network: n, local: to, remote: from, closed: make(chan struct{}), wake: make(chan struct{}, 1), peer: local}
	local.peer = remote
	return local, remote
}

func (c *conn) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

// Write implements net.Conn. It never blocks.
func (c *conn) Write(b []byte) (int, error) {
	if c.isClosed() {
		return 0, net.ErrClosed
	}
	if len(b) > 0 {
		c.peer.enqueue(segment{data: slices.Clone(b)})
	}
	return len(b), nil
}

// enqueue adds a segment of the peer, which arrives after the earlier ones.
func (c *conn) enqueue(s segment) {
	c.network.mu.Lock()
	s.arrival = time.Now().Add(c.network.delayLocked(c.remote, c.local))
	c.network.mu.Unlock()

	c.mu.Lock()
	if s.arrival.Before(c.mu.lastArrival) {
		s.arrival = c.mu.lastArrival
	}
	c.mu.lastArrival = s.arrival
	c.mu.queue = append(c.mu.queue, s)
	c.mu.Unlock()
	c.wakeReader()
}

func (c *conn) wakeReader() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	for {
		c.network.mu.Lock()
		cut := c.network.isCutLocked(c.remote, c.local)
		changed := c.network.mu.changed
		c.network.mu.Unlock()

		n, retryAt, err := c.take(b, cut)
		if n > 0 || err != nil || len(b) == 0 {
			return n, err
		}
		var retry <-chan time.Time
		if !retryAt.IsZero() {
			retry = time.After(time.Until(retryAt))
		}
		select {
		case <-retry:
		case <-c.wake:
		case <-changed:
		case <-c.closed:
		}
	}
}

// take returns the data that has arrived. If there is none, retryAt is the next arrival or the deadline, or zero.
func (c *conn) take(b []byte, cut bool) (n int, retryAt time.Time, err error) {
	if c.isClosed() {
		return 0, retryAt, net.ErrClosed
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	retryAt = c.mu.deadline
	if !retryAt.IsZero() && !now.Before(retryAt) {
		return 0, retryAt, os.ErrDeadlineExceeded
	}
	if cut || len(c.mu.queue) == 0 {
		return 0, retryAt, nil
	}
	s := &c.mu.queue[0]
	if s.arrival.After(now) {
		if retryAt.IsZero() || s.arrival.Before(retryAt) {
			retryAt = s.arrival
		}
		return 0, retryAt, nil
	}
	if s.err != nil {
		return 0, retryAt, s.err
	}
	if !s.observed && c.network.observe != nil {
		s.observed = true
		c.network.observe(c.remote, c.local, s.data)
	}
	n = copy(b, s.data)
	s.data = s.data[n:]
	if len(s.data) == 0 {
		c.mu.queue = c.mu.queue[1:]
	}
	return n, retryAt, nil
}

// shut closes this end. If notify is set, the peer reads io.EOF after the data that is in flight.
func (c *conn) shut(notify bool) {
	c.closeOnce.Do(func() {
		close(c.closed)
		if c.noLinger.Load() {
			c.peer.discardInFlight()
		}
		if notify {
			c.peer.enqueue(segment{err: io.EOF})
		}
	})
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.shut(true)
	return nil
}

// SetLinger is that of net.TCPConn. After SetLinger(0), Close discards the data that has not arrived.
func (c *conn) SetLinger(seconds int) error {
	c.noLinger.Store(seconds == 0)
	return nil
}

// discardInFlight drops the segments of the peer that are delayed, or that wait for a cut link.
func (c *conn) discardInFlight() {
	c.network.mu.Lock()
	cut := c.network.isCutLocked(c.remote, c.local)
	c.network.mu.Unlock()

	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.mu.queue = slices.DeleteFunc(c.mu.queue, func(s segment) bool { return cut || s.arrival.After(now) })
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return address(c.local) }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return address(c.remote) }

// SetReadDeadline implements net.Conn. It also applies to a Read that is in progress.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	c.mu.deadline = t
	c.mu.Unlock()
	c.wakeReader()
	return nil
}

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

// SetWriteDeadline implements net.Conn. It has no effect, because writes never block.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }
