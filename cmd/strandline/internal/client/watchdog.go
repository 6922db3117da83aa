package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// ticksPerTimeout is how often a watchdog runs per Client.Timeout. It counts ticks instead of reading the clock, so
	// that a command that was suspended does not consider the server silent.
	ticksPerTimeout = 6
	slowFactor      = 10
	maxDoublings    = 3

	healthPath     = "/-/healthy"
	maxHealthBytes = 64 << 10
)

// watchdog cancels one request if it receives no data for too long.
type watchdog struct {
	client    *Client
	url       *url.URL
	wait      Wait
	doublings int

	ctx     context.Context // of the request
	cancel  context.CancelCauseFunc
	running sync.WaitGroup

	// events counts the start and the end of each wait for the server, so it is even while the request waits.
	events atomic.Int64
	alive  atomic.Bool // a health check has succeeded since the last tick
}

// watch starts a watchdog, which must be stopped.
func (c *Client) watch(req *http.Request, wait Wait) *watchdog {
	c.mu.Lock()
	w := &watchdog{client: c, url: req.URL, wait: wait, doublings: c.mu.lost}
	c.mu.Unlock()
	w.ctx, w.cancel = context.WithCancelCause(req.Context())
	w.running.Go(w.run)
	return w
}

func (w *watchdog) stop() {
	w.cancel(nil)
	w.running.Wait()
}

func (c *Client) tick() time.Duration { return max(c.timeout()/ticksPerTimeout, time.Millisecond) }

func (w *watchdog) run() {
	ticker := time.NewTicker(w.client.tick())
	defer ticker.Stop()
	var lastEvents int64
	var idle, silent int // ticks without data, and without either data or a successful health check
	for {
		select {
		case <-w.ctx.Done():
			return
		case <-ticker.C:
		}
		events := w.events.Load()
		if events != lastEvents || events%2 == 1 {
			lastEvents = events
			idle, silent = 0, 0
			continue
		}
		idle++
		silent++
		if w.alive.Swap(false) {
			silent = 0
		}
		if w.expire(idle, silent) {
			return
		}
		w.report(idle, silent < idle)
		w.running.Go(w.checkHealth)
	}
}

// expire cancels the request if it has reached a limit, and reports whether it has.
func (w *watchdog) expire(idle, silent int) bool {
	limit := ticksPerTimeout << w.doublings
	if w.wait != Quick {
		limit *= slowFactor
	}
	unlimited := w.wait == Unlimited && w.events.Load() == 0
	err := &TimeoutError{Server: Redact(w.client.URL), Path: w.url.Path}
	switch {
	case silent >= ticksPerTimeout:
		err.After = w.client.timeout()
	case idle >= limit && !unlimited:
		err.After = w.client.timeout() * time.Duration(limit/ticksPerTimeout)
		err.Alive = true
	default:
		return false
	}
	w.client.recordTimeout(err, w.doublings)
	w.cancel(err)
	return true
}

func (w *watchdog) report(idle int, alive bool) {
	message := fmt.Sprintf("no response for %s", (time.Duration(idle) * w.client.tick()).Round(time.Millisecond))
	if alive {
		message += "; the server is running"
	}
	w.client.notify(message)
}

// checkConnection opens the connection that req will reuse, and returns an error if a health check on it times out.
// Behind a load balancer, the watchdog's checks can reach other nodes, and would keep req waiting for one that hangs.
func (c *Client) checkConnection(req *http.Request) error {
	w := c.watch(req, Quick)
	defer w.stop()
	w.requestHealth(w.ctx)
	return w.timeoutError()
}

func (w *watchdog) checkHealth() {
	ctx, cancel := context.WithTimeout(w.ctx, w.client.timeout())
	defer cancel()
	w.requestHealth(ctx)
}

// requestHealth sends one health check, and records it if it succeeds.
func (w *watchdog) requestHealth(ctx context.Context) {
	target := strings.TrimSuffix(w.client.URL, "/") + healthPath
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil || w.client.authorize(req) != nil {
		return
	}
	once := *w.client.httpClient()
	once.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	res, err := once.Do(req)
	if err != nil {
		return
	}
	defer res.Body.Close()
	_, err = io.Copy(io.Discard, io.LimitReader(res.Body, maxHealthBytes))
	if err == nil && res.StatusCode != http.StatusBadGateway && res.StatusCode != http.StatusGatewayTimeout {
		w.client.markResponded()
		w.alive.Store(true)
	}
}

// timeoutError returns the error with which the watchdog has canceled the request, or nil.
func (w *watchdog) timeoutError() error {
	if timeout, ok := errors.AsType[*TimeoutError](context.Cause(w.ctx)); ok {
		return timeout
	}
	return nil
}

// explain replaces the error of a request that the watchdog has canceled.
func (w *watchdog) explain(err error) error { return cmp.Or(w.timeoutError(), err) }

func (c *Client) recordTimeout(err *TimeoutError, doublings int) {
	c.CloseIdleConnections() // They may have the same fault.
	c.mu.Lock()
	defer c.mu.Unlock()
	if err.Alive {
		c.mu.lost = max(c.mu.lost, min(doublings+1, maxDoublings))
		return
	}
	c.mu.silent = err
	c.mu.silentAt = time.Now()
}

// recentSilence returns an error for one tick after the server was found silent. Otherwise, a command that continues
// after the failure of optional requests would wait for each of them.
func (c *Client) recentSilence() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.mu.silentAt) < c.tick() {
		return c.mu.silent
	}
	return nil
}

// body is the body of a response whose reads the watchdog monitors.
type body struct {
	io.ReadCloser
	watchdog *watchdog
	err      error // of a failed read
}

func (w *watchdog) wrap(r io.ReadCloser) *body {
	w.events.Add(1)
	return &body{ReadCloser: r, watchdog: w}
}

func (b *body) Read(p []byte) (int, error) {
	b.watchdog.events.Add(1)
	n, err := b.ReadCloser.Read(p)
	b.watchdog.events.Add(1)
	if err != nil && err != io.EOF {
		b.err = b.watchdog.explain(err)
		return n, b.err
	}
	return n, err
}

func (b *body) Close() error {
	err := b.ReadCloser.Close()
	b.watchdog.stop()
	if b.watchdog.timeoutError() == nil {
		b.watchdog.client.markResponded()
	}
	return err
}

// causeOf returns the error of reading a response, if there was one, instead of the parser's error that follows from it.
func causeOf(err error, res *http.Response) error {
	if b, ok := res.Body.(*body); ok && err != nil && b.err != nil {
		return b.err
	}
	return err
}
