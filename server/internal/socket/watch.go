package socket

import (
	"net"
	"sync"
	"time"
)

// Watch polls a connection at the given interval and calls gone once when the peer has closed it.
// After stop returns, the connection is no longer accessed. Watch reads nothing, so it does not
// interfere with TLS or pipelined requests. A connection without a file descriptor is watched only if it has the
// method PeerClosed() bool.
func Watch(conn net.Conn, interval time.Duration, gone func()) (stop func()) {
	w := NewWatcher(interval)
	remove := w.Watch(conn, gone)
	return func() {
		remove()
		w.mu.Lock()
		defer w.mu.Unlock()
		w.mu.timer.Stop()
	}
}

// Watcher polls many connections with one timer. Starting a short timer wakes another thread, which is a
// significant cost for a small request. The timer stops automatically when no connection is watched.
type Watcher struct {
	interval time.Duration
	mu       struct {
		sync.Mutex
		watches map[*watch]struct{}
		timer   *time.Timer // nil until the first call of Watch
		armed   bool
	}
}

type watch struct {
	conn  net.Conn
	since time.Time
	gone  func()
}

// NewWatcher returns a Watcher that polls at the given interval.
func NewWatcher(interval time.Duration) *Watcher {
	w := &Watcher{interval: interval}
	w.mu.watches = map[*watch]struct{}{}
	return w
}

// Watch is like the function of the same name. It first polls conn after one to two intervals.
// gone must not block or call the Watcher.
func (w *Watcher) Watch(conn net.Conn, gone func()) (stop func()) {
	x := &watch{conn: conn, since: time.Now(), gone: gone}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.watches[x] = struct{}{}
	if !w.mu.armed {
		w.mu.armed = true
		w.mu.timer = time.AfterFunc(w.interval, w.poll)
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.mu.watches, x)
	}
}

// poll runs under the lock, which stop waits for. It never blocks.
func (w *Watcher) poll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for x := range w.mu.watches {
		// A client that closes only its sending side looks disconnected, so a quick request is not polled.
		if time.Since(x.since) >= w.interval && isClosed(x.conn) {
			delete(w.mu.watches, x)
			x.gone()
		}
	}
	w.mu.armed = len(w.mu.watches) > 0
	if w.mu.armed {
		w.mu.timer.Reset(w.interval)
	}
}

func isClosed(conn net.Conn) (closed bool) {
	raw := Raw(conn)
	if raw == nil {
		inMemory, ok := Bottom(conn).(interface{ PeerClosed() bool })
		return ok && inMemory.PeerClosed()
	}
	err := raw.Control(func(fd uintptr) { closed = peerClosed(int(fd)) })
	return err != nil || closed
}
