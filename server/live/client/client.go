package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/strandline-db/strandline/server/live/frame"
	"github.com/strandline-db/strandline/wal/clock"
)

// maxFrame bounds a frame of the server, in bytes.
const maxFrame = 64 << 20

// writeTimeout is how long a message to the server may take.
const writeTimeout = 5 * time.Second

// maxReloadConns is the maximum number of concurrent reload queries per server.
const maxReloadConns = 4

// Client is a connection to a server. Given several nodes of a cluster, it fails over between them.
type Client struct {
	opts      *Options
	targets   []target
	dialer    websocket.Dialer
	transport *http.Transport // for reloads
	ctx       context.Context
	cancel    context.CancelCauseFunc
	done      sync.WaitGroup
	retry     chan struct{} // capacity 1: a subscription is to be tried again
	mu        struct {
		sync.Mutex
		ws     *websocket.Conn // nil: not connected
		target *target         // of the most recent connection
		subs   map[string]*Subscription
		count  int
		err    error // why the client has ended
	}
	sending sync.Mutex // for one writer at a time
	// timeouts counts the connections that have timed out since the last message. Only the goroutine of run uses it.
	timeouts int
}

// New returns a client that connects to one of the URLs (http or https) in the background. Errors
// wrap ErrBadOptions.
func New(urls []string, o *Options) (*Client, error) {
	return newClient(urls, o, new(net.Dialer).DialContext)
}

func newClient(urls []string, o *Options, dial func(ctx context.Context, network, addr string) (net.Conn, error)) (*Client, error) {
	c := &Client{opts: o.EnsureDefaults(), retry: make(chan struct{}, 1)}
	if err := c.opts.Validate(); err != nil {
		return nil, err
	}
	for _, u := range urls {
		t, err := c.opts.target(u)
		if err != nil {
			return nil, err
		}
		c.targets = append(c.targets, t)
	}
	if len(c.targets) == 0 {
		return nil, fmt.Errorf("%w: a URL is required", ErrBadOptions)
	}
	c.dialer = websocket.Dialer{NetDialContext: dial, TLSClientConfig: c.opts.TLS, HandshakeTimeout: c.opts.Timeout, ReadBufferSize: 4 << 10, WriteBufferSize: 1 << 10}
	c.transport = &http.Transport{DialContext: dial, TLSClientConfig: c.opts.TLS, TLSHandshakeTimeout: c.opts.Timeout,
		MaxConnsPerHost: maxReloadConns, IdleConnTimeout: c.opts.Timeout}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	c.mu.subs = map[string]*Subscription{}
	c.done.Go(c.run)
	return c, nil
}

// Close ends all subscriptions with ErrClosed and waits for the client's goroutines. It is
// idempotent.
func (c *Client) Close() error {
	c.cancel(ErrClosed)
	c.done.Wait()
	c.transport.CloseIdleConnections()
	return nil
}

// run connects and reconnects until the client ends.
func (c *Client) run() {
	var err error
	failures := 0
	for i := rand.IntN(len(c.targets)); ; i = (i + 1) % len(c.targets) {
		var served bool
		served, err = c.session(&c.targets[i])
		if served {
			failures = 0
		}
		if c.ctx.Err() != nil || errors.Is(err, ErrRefused) {
			break
		}
		if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
			c.timeouts++
			if c.timeouts == c.opts.MaxTimeouts {
				err = fmt.Errorf("no response from %s: %w", c.targets[i].url, err)
				break
			}
		}
		c.opts.Logger.Info("live connection ended", "url", c.targets[i].url, "err", err)
		if !c.backOff(failures) {
			break
		}
		failures++
	}
	if c.ctx.Err() != nil {
		err = context.Cause(c.ctx)
	}
	c.mu.Lock()
	c.mu.err = err
	subs := c.mu.subs
	c.mu.subs = nil
	c.mu.Unlock()
	for _, s := range subs {
		s.end(err)
	}
}

// backOff waits before a retry, and returns false if the client is closed. The delay is random, so
// that the clients of a failed server do not all reconnect at the same time.
func (c *Client) backOff(failures int) bool {
	limit := clock.Backoff(c.opts.MinBackoff, c.opts.MaxBackoff, failures+1)
	return clock.Sleep(c.ctx, clock.Real{}, c.opts.MinBackoff/2+rand.N(limit+1))
}

// session is the life of one connection; served: it was one.
func (c *Client) session(t *target) (served bool, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, c.opts.Timeout)
	defer cancel()
	ws, res, err := c.dialer.DialContext(ctx, t.url, t.header)
	if err != nil {
		return false, handshakeError(res, err)
	}
	ws.SetReadLimit(maxFrame)
	stop := context.AfterFunc(c.ctx, func() { _ = ws.Close() }) // the read then ends
	defer func() {
		stop()
		c.mu.Lock()
		c.mu.ws = nil
		c.mu.Unlock()
		_ = ws.Close() // it may be closed already
	}()
	c.mu.Lock()
	c.mu.ws = ws
	c.mu.target = t
	c.mu.Unlock()
	if err := c.sendWanted(); err != nil {
		return true, err
	}
	retries := make(chan struct{})
	c.done.Go(func() { c.again(retries) })
	defer close(retries)
	err = c.read(ws)
	if websocket.IsCloseError(err, websocket.CloseMessageTooBig) {
		c.endLongest(ws)
	}
	return true, err
}

// handshakeError adds the response, which can be nil, to the error of a handshake. It wraps ErrRefused if a retry cannot succeed.
func handshakeError(res *http.Response, err error) error {
	if res == nil {
		return err
	}

	switch code := res.StatusCode; {
	case code == http.StatusUpgradeRequired:
		return fmt.Errorf("%w: %s: a proxy has removed the Upgrade header; configure it to forward WebSockets, or connect to the server directly", ErrRefused, res.Status)
	case code/100 == 4 && code != http.StatusRequestTimeout && code != http.StatusTooManyRequests:
		return fmt.Errorf("%w: %s", ErrRefused, res.Status)
	default:
		return fmt.Errorf("%w: the response to the WebSocket request was %s", err, res.Status)
	}
}

// endLongest ends the subscription that the server closed the connection for, since its
// message was too long: it would do so again and again.
func (c *Client) endLongest(ws *websocket.Conn) {
	c.mu.Lock()
	var longest *Subscription
	for _, s := range c.mu.subs {
		if s.told == ws && (longest == nil || len(s.sub.Query) > len(longest.sub.Query)) {
			longest = s
		}
	}
	c.mu.Unlock()
	if longest == nil {
		return
	}
	c.forget(longest, false)
	longest.end(&Error{Type: "limit", Message: fmt.Sprintf(
		"the expression of %d bytes exceeds the server's message size limit: shorten it, or raise live-max-message-bytes", len(longest.sub.Query))})
}

// again sends what is wanted once more, a while after a subscription failed in passing.
func (c *Client) again(end <-chan struct{}) {
	for failures := 3; ; failures++ {
		select {
		case <-c.retry:
			if !c.backOff(failures) || c.sendWanted() != nil {
				return // the reader sees why
			}
		case <-end:
			return
		}
	}
}

func (c *Client) read(ws *websocket.Conn) error {
	for {
		if err := ws.SetReadDeadline(time.Now().Add(c.opts.Timeout)); err != nil {
			return err
		}
		_, msg, err := ws.ReadMessage()
		if err != nil {
			return err
		}
		c.timeouts = 0
		f, err := frame.ParseFrame(msg)
		if err != nil {
			return err
		}
		if f.Type == frame.Drain {
			return fmt.Errorf("drained: %s", f.Reason)
		}
		if f.Type == frame.Heartbeat {
			c.heartbeat(f)
		}
		if s := c.find(f.ID); s != nil {
			s.take(f)
		}
	}
}

// heartbeat passes the changed ranges and the progress to the subscriptions.
func (c *Client) heartbeat(f *frame.Frame) {
	for id, r := range f.Changed {
		if s := c.find(id); s != nil {
			s.changed(r[0], r[1])
		}
	}
	for id, t := range f.Known {
		if s := c.find(id); s != nil {
			s.known(t)
		}
	}
}

func (c *Client) find(id string) *Subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.subs[id]
}

// sendWanted tells the server of the subscriptions that it was not told of yet. No
// connection is no error: the next one begins with all of them.
func (c *Client) sendWanted() error {
	c.sending.Lock()
	defer c.sending.Unlock()
	c.mu.Lock()
	ws := c.mu.ws
	var todo []*Subscription
	for _, s := range c.mu.subs {
		if s.told != ws {
			s.told = ws
			todo = append(todo, s)
		}
	}
	c.mu.Unlock()
	if ws == nil {
		return nil
	}
	for _, s := range todo {
		if err := sendLocked(ws, &frame.Request{Op: frame.OpSubscribe, Sub: s.want(ws)}); err != nil {
			return err
		}
	}
	return nil
}

// sendLocked sends a message; the caller holds sending.
func sendLocked(ws *websocket.Conn, req *frame.Request) error {
	b, err := json.Marshal(req)
	if err != nil {
		return err
	}
	if err := ws.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	return ws.WriteMessage(websocket.TextMessage, b)
}

// forget takes a subscription out, and tells the server if that knows it.
func (c *Client) forget(s *Subscription, tell bool) {
	c.sending.Lock()
	defer c.sending.Unlock()
	c.mu.Lock()
	_, there := c.mu.subs[s.sub.ID]
	delete(c.mu.subs, s.sub.ID)
	ws := c.mu.ws
	known := there && tell && ws != nil && s.told == ws
	c.mu.Unlock()
	if known && sendLocked(ws, &frame.Request{Op: frame.OpUnsubscribe, Sub: frame.Sub{ID: s.sub.ID}}) != nil {
		_ = ws.Close() // the session ends, and the next one does not know it
	}
}

// Query describes a subscription.
type Query struct {
	Expr string
	// Step is the interval between updates. 0 selects the server's default of 1s.
	Step time.Duration
	// Backfill is how far in the past the updates start. With 0, they start at the next step.
	Backfill time.Duration
	// Samples delivers the raw samples of a plain selector as they are stored, instead of one
	// result per step. After a reconnect, they may include samples that were stored before the
	// subscription began. For each series and timestamp, the last value delivered is the stored
	// one. The same value is not delivered twice in a row.
	Samples bool
}

// Subscribe starts a subscription without waiting for the server, so errors in the expression are
// returned by Next. It fails with ErrBadOptions if the query is invalid for any server, or with the
// error that stopped the client.
func (c *Client) Subscribe(q Query) (*Subscription, error) {
	if q.Expr == "" || q.Step < 0 || q.Backfill < 0 {
		return nil, fmt.Errorf("%w: query %q, step %s, backfill %s", ErrBadOptions, q.Expr, q.Step, q.Backfill)
	}
	s := &Subscription{c: c, began: time.Now(), wake: make(chan struct{}, 1), popped: make(chan struct{}, 1)}
	s.sub = frame.Sub{Query: q.Expr, Step: frame.Duration(q.Step), Backfill: frame.Duration(q.Backfill)}
	if q.Samples {
		s.sub.Mode = frame.ModeSamples
	}
	s.mu.series = map[uint32]series{}
	c.mu.Lock()
	if c.mu.subs == nil {
		err := c.mu.err
		c.mu.Unlock()
		return nil, err
	}
	s.ctx, s.cancel = context.WithCancel(c.ctx)
	c.mu.count++
	s.sub.ID = strconv.Itoa(c.mu.count)
	c.mu.subs[s.sub.ID] = s
	c.mu.Unlock()
	if err := c.sendWanted(); err != nil {
		c.opts.Logger.Info("live connection ended", "err", err) // the next one says it again
	}
	return s, nil
}
