package watchguard

import (
	"log/slog"
	"maps"
	"net/http"
	"sync"
	"time"
)

// Guard limits the duration of requests, and records which have reached the limit. The zero value is ready to use.
// It is safe for concurrent use.
type Guard struct {
	mu     sync.Mutex
	stalls map[source]Stall
}

// source is a resource as one client requests it.
type source struct {
	client *transport
	path   string
}

// Stall describes a resource that has returned no data since a request for it timed out, or a list of it ended without data.
type Stall struct {
	Host, Path string
	Since      time.Time
	watch      bool        // the request was a watch
	abandoned  func() bool // reports whether the client has stopped watching
}

// Wrap returns the transport for one client.
func (g *Guard) Wrap(next http.RoundTripper, log *slog.Logger) http.RoundTripper {
	return &transport{guard: g, next: next, log: log}
}

// OldestStall returns the stall that has lasted longest, or false if there is none.
func (g *Guard) OldestStall() (oldest Stall, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.stalls, func(_ source, s Stall) bool { return s.abandoned() })
	for _, s := range g.stalls {
		if !ok || s.Since.Before(oldest.Since) {
			oldest = s
			ok = true
		}
	}
	return oldest, ok
}

func (g *Guard) beginStall(key source, s Stall) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stalls == nil {
		g.stalls = map[source]Stall{}
	}
	if previous, ok := g.stalls[key]; ok {
		s.Since = previous.Since
	}
	g.stalls[key] = s
}

// endStall records that a request has returned data. A list does not show that watches work again.
func (g *Guard) endStall(key source, watch bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if watch || !g.stalls[key].watch {
		delete(g.stalls, key)
	}
}

func (g *Guard) isStalled(key source) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, ok := g.stalls[key]
	return ok
}
