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
// stops serving after any error from Accept. Its connections accept long URLs and headers.
type retryListener struct {
	net.Listener
	tls       *tls.Config // nil: none
	inProcess bool
	heads     *longHeads
	log       *slog.Logger
	warnings  *rate.Limiter
}

func newRetryListener(ln net.Listener, o *Options, heads *longHeads) *retryListener {
	l := &retryListener{Listener: ln, heads: heads, log: o.Logger, warnings: rate.NewLimiter(rate.Every(10*time.Second), 1)}
	_, l.inProcess = ln.(interface{ InProcess() })
	if !l.inProcess { // Those connections never leave the process.
		l.tls = o.TLS
	}
	return l
}

// Accept implements net.Listener.
func (l *retryListener) Accept() (net.Conn, error) {
	for attempt := 1; ; attempt++ {
		c, err := l.Listener.Accept()
		if err == nil {
			return l.wrap(c), nil
		}
		var errno syscall.Errno
		if errors.Is(err, net.ErrClosed) || !errors.As(err, &errno) {
			return nil, err
		}
		if l.warnings.Allow() {
			l.log.Warn("failed to accept a connection; retrying", "err", err)
		}
		time.Sleep(clock.Backoff(5*time.Millisecond, time.Second, attempt))
	}
}

func (l *retryListener) wrap(accepted net.Conn) net.Conn {
	c := &conn{Conn: accepted, inProcess: l.inProcess, writes: idleDeadline{timeout: writeTimeout}}
	head := headReader{heads: l.heads, isAtHead: true}
	if l.tls != nil {
		return &secured{Conn: tls.Server(c, l.tls), head: head}
	}

	c.head = head
	return c
}

// secured is a connection with TLS.
type secured struct {
	*tls.Conn
	head headReader
}

// Read implements net.Conn.
func (c *secured) Read(b []byte) (int, error) { return c.head.read(c.Conn, b) }

func (c *secured) headReader() *headReader { return &c.head }
