package rejectlog

import (
	"bytes"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/valyala/fasthttp"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/internal/writeoutcome"
)

const (
	// Requests with the same client address, path and status share a limit of burst lines, and then one
	// line per interval. They are hashed into a fixed number of buckets, so that one failing sender
	// rarely hides another, and many senders cannot flood the log.
	burst    = 5
	interval = time.Minute
	buckets  = 64
	// maxPath is the maximum length of a logged path, in bytes.
	maxPath = 256
)

// Logger logs failed write requests.
type Logger struct {
	log *slog.Logger
	now func() time.Time
	mu  struct {
		sync.Mutex
		buckets [buckets]bucket
	}
}

type bucket struct {
	limiter    *rate.Limiter
	suppressed int // requests since the last warning
}

// New returns a Logger that writes to log.
func New(log *slog.Logger) *Logger {
	l := &Logger{log: log, now: time.Now}
	for i := range l.mu.buckets {
		l.mu.buckets[i].limiter = rate.NewLimiter(rate.Every(interval), burst)
	}
	return l
}

// Log logs a failed request as a warning, or at debug level if it exceeds the rate limit.
func (l *Logger) Log(rc *fasthttp.RequestCtx, status int, reason string) {
	path := rc.Path()
	if i := bytes.IndexAny(path, "?&"); i >= 0 { // a mistyped query string
		path = path[:i]
	}
	path = path[:min(len(path), maxPath)]

	attrs := []any{"code", status, "err", reason, "path", string(path), "remote", rc.RemoteAddr().String()}
	address := writeoutcome.AddressOf(rc)
	if address != "" && address != rc.RemoteIP().String() {
		attrs = append(attrs, "forwarded_for", address)
	}
	if agent := writeoutcome.UserAgentOf(&rc.Request.Header); agent != "" {
		attrs = append(attrs, "user_agent", agent)
	}

	level := slog.LevelDebug
	if suppressed, ok := l.allow(xxhash.Sum64(fmt.Append(nil, address, status, path))); ok {
		level = slog.LevelWarn
		if suppressed > 0 {
			attrs = append(attrs, "suppressed", suppressed)
		}
	}
	l.log.Log(rc, level, "write request failed", attrs...)
}

func (l *Logger) allow(hash uint64) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := &l.mu.buckets[hash%buckets]
	if !b.limiter.AllowN(l.now(), 1) {
		b.suppressed++
		return 0, false
	}
	suppressed, b.suppressed = b.suppressed, 0
	return suppressed, true
}
