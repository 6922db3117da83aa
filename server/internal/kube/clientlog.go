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

// ClientLog records the failures that the client library only logs or counts, such as those of Prometheus'
// Kubernetes discovery. The zero value is ready to use. Problems is safe for concurrent use.
type ClientLog struct {
	mu       sync.Mutex
	failures map[string]watchFailure // by resource type or by address of the API server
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

// Problems returns the recent failures.
func (c *ClientLog) Problems(now time.Time) (problems []Problem) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resource := range slices.Sorted(maps.Keys(c.failures)) {
		if f := c.failures[resource]; now.Sub(f.last) < failureLifetime {
			problems = append(problems, f.Problem)
		}
	}
	return problems
}

// recordResponse records that an API server has responded to a request.
func (c *ClientLog) recordResponse(host string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.failures, host)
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
		r.c.recordResponse(host)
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
