package server

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/wal/clock"
)

// retryListener retries after temporary system errors, such as too many open files, because fasthttp
// stops serving after any error from Accept. Its connections accept long URLs.
type retryListener struct {
	net.Listener
	tls      *tls.Config // nil: none
	line     firstLine   // the initial state for each connection
	log      *slog.Logger
	warnings *rate.Limiter
}

func newRetryListener(ln net.Listener, o *Options) *retryListener {
	return &retryListener{Listener: ln, tls: o.TLS, line: firstLine{memory: o.Memory, reserve: o.WriteReserve}, log: o.Logger, warnings: rate.NewLimiter(rate.Every(10*time.Second), 1)}
}

// Accept implements net.Listener.
func (l *retryListener) Accept() (net.Conn, error) {
	for attempt := 1; ; attempt++ {
		c, err := l.Listener.Accept()
		if tcp, ok := c.(*net.TCPConn); ok {
			return l.wrap(tcp), err
		}
		var errno syscall.Errno
		if err == nil || errors.Is(err, net.ErrClosed) || !errors.As(err, &errno) {
			return c, err
		}
		if l.warnings.Allow() {
			l.log.Warn("failed to accept a connection; retrying", "err", err)
		}
		time.Sleep(clock.Backoff(5*time.Millisecond, time.Second, attempt))
	}
}

func (l *retryListener) wrap(tcp *net.TCPConn) net.Conn {
	c := &conn{TCPConn: tcp, first: l.line, writes: idleDeadline{timeout: writeTimeout}}
	if l.tls == nil {
		return c
	}
	c.first = firstLine{part: lineOver}
	return &secured{Conn: tls.Server(c, l.tls), first: l.line}
}

// secured is a connection with TLS.
type secured struct {
	*tls.Conn
	first firstLine
}

// Read implements net.Conn.
func (c *secured) Read(b []byte) (int, error) { return c.first.read(c.Conn, b) }

func (c *secured) line() *firstLine { return &c.first }
