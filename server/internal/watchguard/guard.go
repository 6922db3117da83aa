package watchguard

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"sync"
	"time"
)

// requestTimeout exceeds the duration of every healthy watch.
const requestTimeout = 11 * time.Minute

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

// Stall describes a resource that has returned no data since a request for it timed out.
type Stall struct {
	Host, Path string
	Since      time.Time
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
	if _, ok := g.stalls[key]; !ok {
		g.stalls[key] = s
	}
}

func (g *Guard) endStall(key source) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.stalls, key)
}

type transport struct {
	guard *Guard
	next  http.RoundTripper
	log   *slog.Logger
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	key := source{t, req.URL.Path}
	ctx, cancel := context.WithCancelCause(req.Context())
	timer := time.AfterFunc(requestTimeout, func() {
		t.log.Warn("Kubernetes: the API server has stopped responding to a request; retrying", "host", req.URL.Host, "path", key.path)
		abandoned := func() bool { return req.Context().Err() != nil }
		t.guard.beginStall(key, Stall{Host: req.URL.Host, Path: key.path, Since: time.Now(), abandoned: abandoned})
		cancel(context.DeadlineExceeded)
	})
	release := func() {
		timer.Stop()
		cancel(nil)
	}
	res, err := t.next.RoundTrip(req.WithContext(ctx))
	if err != nil {
		release()
		return nil, err
	}
	// Headers do not end a stall, because a proxy can send them and then nothing.
	res.Body = &body{ReadCloser: res.Body, onData: func() { t.guard.endStall(key) }, onClose: release}
	return res, nil
}

type body struct {
	io.ReadCloser
	onData, onClose func()
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 || errors.Is(err, io.EOF) {
		b.onData()
	}
	return n, err
}

// Close implements io.Closer.
func (b *body) Close() error {
	defer b.onClose()
	return b.ReadCloser.Close()
}
