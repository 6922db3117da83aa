package server

import (
	"container/list"
	"log/slog"
	"net"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/internal/socket"
)

// connLimiter enforces Options.MaxConns. A connection is busy from the end of a request's headers to
// the end of the response, and idle otherwise. Hijacked connections have a limit of their own.
type connLimiter struct {
	limit    int
	log      *slog.Logger
	closed   *prometheus.CounterVec
	warnings rate.Sometimes
	mu       struct {
		sync.Mutex
		conns map[net.Conn]*list.Element // the element in idle, or nil if the connection is busy
		idle  list.List                  // of net.Conn, longest idle first
	}
}

// report counts and logs that the limit closes c. action is "evicted" or "rejected".
func (l *connLimiter) report(action string, c net.Conn) {
	l.closed.WithLabelValues(action).Inc()
	l.warnings.Do(func() {
		l.log.Warn("connection limit reached; check the clients or raise max-connections", "limit", l.limit, "action", action, "remote", c.RemoteAddr())
	})
}

// setState implements fasthttp.Server.ConnState.
func (l *connLimiter) setState(c net.Conn, state fasthttp.ConnState) {
	updateHeadReader(c, state)
	if state == fasthttp.StateActive { // The headers may never be completed; see begin.
		return
	}
	var oldest net.Conn
	l.mu.Lock()
	l.removeLocked(c)
	// A few idle connections may exceed the limit, so that new ones do not evict each other while all others are busy.
	if state == fasthttp.StateNew && len(l.mu.conns) >= l.limit && l.mu.idle.Len() > l.limit/64 {
		oldest = l.mu.idle.Front().Value.(net.Conn)
		l.removeLocked(oldest)
	}
	if state == fasthttp.StateNew || state == fasthttp.StateIdle {
		l.mu.conns[c] = l.mu.idle.PushBack(c)
	}
	l.mu.Unlock()
	if oldest != nil {
		l.report("evicted", oldest)
		if ours, ok := socket.Bottom(oldest).(*conn); ok {
			oldest = ours.Conn // Closing the wrappers can wait for the peer.
		}
		_ = oldest.Close() // The peer may have closed it already.
	}
}

func (l *connLimiter) removeLocked(c net.Conn) {
	if e := l.mu.conns[c]; e != nil {
		l.mu.idle.Remove(e)
	}
	delete(l.mu.conns, c)
}

// begin marks c as busy, which protects it from eviction. It returns false if too many connections are busy.
// The last eighth of the connections is reserved for writes.
func (l *connLimiter) begin(c net.Conn, write bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if busy := len(l.mu.conns) - l.mu.idle.Len(); busy >= l.limit || !write && busy >= l.limit-l.limit/8 {
		return false
	}
	if e := l.mu.conns[c]; e != nil {
		l.mu.idle.Remove(e)
		l.mu.conns[c] = nil
	}
	return true
}

// end marks c as idle if its request was rejected and it only waits for the client to close it.
// Otherwise, clients without credentials could keep all connections busy.
func (l *connLimiter) end(c net.Conn) {
	if ours, ok := socket.Bottom(c).(*conn); !ok || !ours.lingers.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if e, ok := l.mu.conns[c]; ok && e == nil {
		l.mu.conns[c] = l.mu.idle.PushBack(c)
	}
}
