package watchguard

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"
)

const (
	// requestTimeout exceeds the duration of every healthy watch.
	requestTimeout = 11 * time.Minute
	// probeDuration is how long watches last during a stall. Even a watch without events then ends the stall
	// before StrandlineKubernetesAPIFails fires.
	probeDuration = time.Minute
)

type transport struct {
	guard *Guard
	next  http.RoundTripper
	log   *slog.Logger
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	url := *req.URL
	params := url.Query()
	x := &exchange{source: source{t, url.Path}, request: req, watch: params.Has("watch")}
	timeout := requestTimeout
	if x.watch && !params.Has("sendInitialEvents") && t.guard.isStalled(x.source) {
		params.Set("timeoutSeconds", fmt.Sprint(probeDuration.Seconds()))
		url.RawQuery = params.Encode()
		timeout = 2 * probeDuration
	}
	ctx, cancel := context.WithTimeout(req.Context(), timeout)
	x.cancel = cancel
	x.expired = func() bool { return errors.Is(ctx.Err(), context.DeadlineExceeded) && !x.abandoned() }
	limited := req.WithContext(ctx)
	limited.URL = &url
	res, err := t.next.RoundTrip(limited)
	if err != nil {
		x.recordTimeout()
		cancel()
		return nil, err
	}
	x.body = res.Body
	x.succeeded = res.StatusCode == http.StatusOK
	res.Body = x
	return res, nil
}

// exchange is a request, and the body of its response.
type exchange struct {
	source
	request   *http.Request
	watch     bool
	expired   func() bool
	cancel    context.CancelFunc
	body      io.ReadCloser
	succeeded bool
}

func (x *exchange) abandoned() bool { return x.request.Context().Err() != nil }

// recordTimeout begins a stall if the request has reached its timeout.
func (x *exchange) recordTimeout() {
	if !x.expired() {
		return
	}
	host := x.request.URL.Host
	x.client.log.Warn("Kubernetes: the API server has stopped responding to a request; retrying", "host", host, "path", x.path)
	x.client.guard.beginStall(x.source, Stall{Host: host, Path: x.path, Since: time.Now(), watch: x.watch, abandoned: x.abandoned})
}

// Read implements io.Reader. Headers do not end a stall, because a proxy can send them and then nothing. An empty
// response does, because a proxy with a short idle timeout ends healthy watches in that way.
func (x *exchange) Read(p []byte) (int, error) {
	n, err := x.body.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		x.recordTimeout()
	} else if x.succeeded {
		x.client.guard.endStall(x.source, x.watch)
	}
	return n, err
}

// Close implements io.Closer.
func (x *exchange) Close() error {
	defer x.cancel()
	return x.body.Close()
}
