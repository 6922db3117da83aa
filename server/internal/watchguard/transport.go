package watchguard

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"time"
)

const (
	// requestTimeout exceeds the duration of every healthy watch.
	requestTimeout = 11 * time.Minute
	// probeDuration is how long watches last during a stall. Even a watch without events then ends the stall
	// before StrandlineKubernetesAPIFails fires.
	probeDuration = time.Minute
	// endTolerance is the maximum delay between the timeout of a watch and its end by the API server.
	endTolerance = 5 * time.Second
)

type transport struct {
	guard    *Guard
	next     http.RoundTripper
	log      *slog.Logger
	silences silences
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	url := *req.URL
	params := url.Query()
	x := &exchange{source: source{t, url.Path}, request: req, watch: params.Has("watch")}
	x.resumes = x.watch && !params.Has("sendInitialEvents")
	if x.resumes && t.silences.expire(x.path) {
		return expiredResponse(req), nil
	}
	timeout := requestTimeout
	if x.resumes && t.guard.isStalled(x.source) {
		params.Set("timeoutSeconds", fmt.Sprint(probeDuration.Seconds()))
		url.RawQuery = params.Encode()
		timeout = 2 * probeDuration
	}
	seconds, _ := strconv.Atoi(params.Get("timeoutSeconds")) // the client library always sets it
	x.regularEnd = time.Now().Add(time.Duration(seconds) * time.Second)
	ctx, cancel := context.WithTimeout(req.Context(), timeout)
	x.cancel = cancel
	x.expired = func() bool { return errors.Is(ctx.Err(), context.DeadlineExceeded) && !x.abandoned() }
	limited := req.WithContext(ctx)
	limited.URL = &url
	res, err := t.next.RoundTrip(limited)
	x.succeeded = err == nil && res.StatusCode == http.StatusOK
	if !x.succeeded { // The client would take expiredResponse for a recovery.
		t.silences.suspend(x.path)
	}
	if err != nil {
		x.recordEnd()
		cancel()
		return nil, err
	}
	x.body = res.Body
	if res.StatusCode == http.StatusForbidden || res.StatusCode == http.StatusNotFound { // No watch will follow.
		t.guard.endStall(x.source, true)
	}
	res.Body = x
	return res, nil
}

// exchange is a request, and the body of its response.
type exchange struct {
	source
	request    *http.Request
	watch      bool
	resumes    bool      // it is a watch that does not begin with the existing objects
	regularEnd time.Time // when the API server ends the watch
	expired    func() bool
	cancel     context.CancelFunc
	body       io.ReadCloser
	succeeded  bool
	received   bool // the body has returned data
}

func (x *exchange) abandoned() bool { return x.request.Context().Err() != nil }

// recordEnd records the outcome of a request whose response has ended or failed.
func (x *exchange) recordEnd() {
	late := time.Since(x.regularEnd)
	switch {
	case x.expired():
		x.beginStall()
	case !x.succeeded || x.received || x.abandoned():
	case !x.resumes: // Even an empty list has data.
		x.beginStall()
	case late < 0 || late > endTolerance: // The idle timeout of a proxy has ended it, which also happens to healthy watches.
		x.client.guard.endStall(x.source, x.watch)
		x.client.silences.begin(x.path)
	default:
		x.recordProgress()
	}
}

func (x *exchange) recordProgress() {
	x.client.guard.endStall(x.source, x.watch)
	x.client.silences.end(x.path)
}

func (x *exchange) beginStall() {
	host := x.request.URL.Host
	x.client.log.Warn("Kubernetes: the API server has stopped responding to a request; retrying", "host", host, "path", x.path)
	x.client.guard.beginStall(x.source, Stall{Host: host, Path: x.path, Since: time.Now(), watch: x.watch, abandoned: x.abandoned})
}

// Read implements io.Reader. Headers do not end a stall, because a proxy can send them and then nothing.
func (x *exchange) Read(p []byte) (int, error) {
	n, err := x.body.Read(p)
	if n > 0 && x.succeeded {
		x.received = true
		x.recordProgress()
	}
	if err != nil {
		x.recordEnd()
	}
	return n, err
}

// Close implements io.Closer.
func (x *exchange) Close() error {
	defer x.cancel()
	return x.body.Close()
}
