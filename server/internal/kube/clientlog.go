package kube

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"k8s.io/client-go/tools/metrics"
	"k8s.io/klog/v2"
)

// failureLifetime is how long a failed watch is reported. The client retries at least once per minute.
const failureLifetime = 90 * time.Second

// maxSilence is how long watches can go without a new response. The API server ends each watch after at most 10
// minutes, even if nothing changes, and the client then requests another. The client does not enforce that timeout,
// and its HTTP/2 pings detect neither a hung request handler nor a failure behind a proxy.
const maxSilence = 12 * time.Minute

// ClientLog records the failures that the client library only logs or counts, such as those of Prometheus'
// Kubernetes discovery. The zero value is ready to use. Problems is safe for concurrent use.
type ClientLog struct {
	mu       sync.Mutex
	failures map[string]watchFailure // by resource type or by address of the API server
	// responses is keyed by the Done channel of the request's context. The watches of a discovery provider share that
	// channel, and it is closed when the provider is removed.
	responses map[<-chan struct{}]lastResponse
}

type lastResponse struct {
	host string
	at   time.Time
}

type watchFailure struct {
	Problem
	last time.Time
}

// Install replaces the process-wide logger and request counter of the client library. It must be called
// before the library is used.
func (c *ClientLog) Install(log *slog.Logger) {
	log = log.With("component", "kubernetes")
	klog.SetSlogLogger(slog.New(clientHandler{log.Handler(), c}))
	metrics.Register(metrics.RegisterOpts{RequestResult: requestResults{c, log}})
}

// Problems returns the recent failures or, if there are none, a watch that has gone silent.
func (c *ClientLog) Problems(now time.Time) (problems []Problem) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resource := range slices.Sorted(maps.Keys(c.failures)) {
		if f := c.failures[resource]; now.Sub(f.last) < failureLifetime {
			problems = append(problems, f.Problem)
		}
	}
	if len(problems) > 0 {
		return problems
	}
	return c.silenceLocked(now)
}

// silenceLocked returns at most one problem, because many watches use the same server.
func (c *ClientLog) silenceLocked(now time.Time) []Problem {
	c.forgetStoppedLocked()
	oldest := lastResponse{at: now}
	for _, r := range c.responses {
		if r.at.Before(oldest.at) {
			oldest = r
		}
	}
	if now.Sub(oldest.at) < maxSilence {
		return nil
	}
	text := fmt.Sprintf("Kubernetes: the API server at %s has stopped responding to a watch, so targets and rules may be outdated. "+
		"Check the API server and any proxy in front of it. If they work, restart Strandline.", oldest.host)
	return []Problem{{Text: text, Since: oldest.at.Add(maxSilence)}}
}

func (c *ClientLog) forgetStoppedLocked() {
	for done := range c.responses {
		select {
		case <-done:
			delete(c.responses, done)
		default:
		}
	}
}

// recordResponse records that an API server has responded to a request with the context ctx.
func (c *ClientLog) recordResponse(ctx context.Context, host string, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.failures, host)
	if _, hasDeadline := ctx.Deadline(); hasDeadline || ctx.Done() == nil { // a single request, such as for a Secret
		return
	}
	if c.responses == nil {
		c.responses = map[<-chan struct{}]lastResponse{}
	}
	c.forgetStoppedLocked()
	c.responses[ctx.Done()] = lastResponse{host, now}
}

// record reports whether the failure is new.
func (c *ClientLog) record(source, cause string, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failures == nil {
		c.failures = map[string]watchFailure{}
	}
	f := c.failures[source]
	if now.Sub(f.last) >= failureLifetime {
		f.Since = now
	}
	f.Text, f.last = fmt.Sprintf("Kubernetes: discovery failed, so targets may be missing or outdated: %.500s", cause), now
	c.failures[source] = f
	return f.Since.Equal(now)
}

// requestResults detects an API server that is unreachable or overloaded. The library retries watches
// after refused connections, timeouts and status 429 without returning or logging an error.
type requestResults struct {
	c   *ClientLog
	log *slog.Logger
}

// Increment implements metrics.ResultMetric.
func (r requestResults) Increment(ctx context.Context, code, _, host string) {
	cause := "is unreachable"
	switch status, err := strconv.Atoi(code); {
	case ctx.Err() != nil:
		return
	case status == http.StatusTooManyRequests:
		cause = "is overloaded"
	case err == nil:
		r.c.recordResponse(ctx, host, time.Now())
		return
	}
	if cause = fmt.Sprintf("the API server at %s %s", host, cause); r.c.record(host, cause, time.Now()) {
		r.log.Warn("Kubernetes: discovery failed", "err", cause)
	}
}

type clientHandler struct {
	slog.Handler
	log *ClientLog
}

// Handle implements slog.Handler.
func (h clientHandler) Handle(ctx context.Context, r slog.Record) error {
	attrs := map[string]string{}
	r.Attrs(func(a slog.Attr) bool {
		attrs[a.Key] = a.Value.String()
		return true
	})
	if r.Level >= slog.LevelError && attrs["reflector"] != "" {
		h.log.record(attrs["type"], attrs["err"], r.Time)
	}
	return h.Handler.Handle(ctx, r)
}
