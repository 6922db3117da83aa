package inprocess

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// eventWriteTimeout is the time that a client has to receive each part of an event stream.
const eventWriteTimeout = 30 * time.Second

var errCannotFlush = errors.New("an event stream requires an http.ResponseWriter that can flush; give the middleware's writer an Unwrap method")

// exchange is the state of one request. Only its handler uses it, except for responded.
type exchange struct {
	client       http.ResponseWriter
	cancel       context.CancelFunc
	hostShutdown context.Context

	responded atomic.Bool
	// truncated means that the server has not completed a response that must be complete.
	truncated bool
	// stopWatching is nil unless the response is an event stream.
	stopWatching func() bool
}

// beginResponse must be called before anything is written to the client.
func (x *exchange) beginResponse(res *http.Response) error {
	x.responded.Store(true)
	if res.StatusCode == http.StatusSwitchingProtocols { // The proxy also writes to its body.
		return nil
	}
	if !strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream") {
		res.Body = responseBody{ReadCloser: res.Body, truncated: &x.truncated}
		return nil
	}

	if !canFlush(x.client) {
		return errCannotFlush
	}
	x.stopWatching = context.AfterFunc(x.hostShutdown, x.cancel)
	res.Body = eventStream{ReadCloser: res.Body, response: http.NewResponseController(x.client)}
	return nil
}

// finish must be deferred. The proxy panics with http.ErrAbortHandler whenever it cannot copy a whole response, which the
// host's middleware would report. That is necessary only to keep a client from accepting a truncated response.
func (x *exchange) finish(ctx context.Context) {
	if x.stopWatching != nil {
		x.stopWatching()
	}

	failure := recover()
	hasClientLeft := errors.Is(ctx.Err(), context.Canceled)
	if failure != nil && (failure != http.ErrAbortHandler || x.truncated && !hasClientLeft) {
		panic(failure)
	}
}

// canFlush reports whether http.ResponseController.Flush would work, without sending the header.
func canFlush(w http.ResponseWriter) bool {
	for {
		switch writer := w.(type) {
		case http.Flusher, interface{ FlushError() error }:
			return true
		case interface{ Unwrap() http.ResponseWriter }:
			w = writer.Unwrap()
		default:
			return false
		}
	}
}

// requestBody stops reading when the response begins. The host's server then closes the body, and http.Transport would
// react to the failed read by closing the connection that still carries the response.
type requestBody struct {
	io.ReadCloser
	responded *atomic.Bool
	finished  context.Context
}

// Read implements io.Reader.
func (b *requestBody) Read(p []byte) (int, error) {
	if !b.responded.Load() {
		n, err := b.ReadCloser.Read(p)
		if !b.responded.Load() {
			return n, err
		}
	}

	<-b.finished.Done()
	return 0, b.finished.Err()
}

// responseBody records whether a response has ended early.
type responseBody struct {
	io.ReadCloser
	truncated *bool
}

// Read implements io.Reader.
func (b responseBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		*b.truncated = true
	}
	return n, err
}

// eventStream replaces the host's WriteTimeout, which would end the stream, with a timeout for each write.
type eventStream struct {
	io.ReadCloser
	response *http.ResponseController
}

// Read implements io.Reader.
func (s eventStream) Read(b []byte) (int, error) {
	_ = s.response.SetWriteDeadline(time.Time{}) // Without support for deadlines, the host's timeout applies.
	n, err := s.ReadCloser.Read(b)
	_ = s.response.SetWriteDeadline(time.Now().Add(eventWriteTimeout))
	return n, err
}

// hostServers has a context for each http.Server that has called a handler. It is safe for concurrent use.
type hostServers struct {
	mu       sync.Mutex
	contexts map[*http.Server]context.Context
}

// shutdownOf returns a context that is canceled when the server of a request begins to shut down.
func (h *hostServers) shutdownOf(r *http.Request) context.Context {
	server, ok := r.Context().Value(http.ServerContextKey).(*http.Server)
	if !ok {
		return context.Background()
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.contexts == nil {
		h.contexts = map[*http.Server]context.Context{}
	}
	if h.contexts[server] == nil {
		ctx, cancel := context.WithCancel(context.Background())
		server.RegisterOnShutdown(cancel)
		h.contexts[server] = ctx
	}
	return h.contexts[server]
}
