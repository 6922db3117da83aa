package s3

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"
)

const (
	// stallTimeout is the time after which an attempt without progress fails.
	stallTimeout = 20 * time.Second
	// completionTimeout replaces it while the service assembles the parts of a multipart upload.
	completionTimeout = 5 * time.Minute

	// A proxy hides the progress of the bytes that it has buffered, so an upload gets additional time
	// to forward them at minForwardRate, in bytes per second. A proxy that has stopped reading is
	// assumed to resume after proxyBufferBytes. One that has read the whole body may hold all of it.
	minForwardRate   = 16 << 10
	proxyBufferBytes = 1 << 20
	// maxUnsentBytes limits the part of the socket's buffer that is waiting to be sent. The default of
	// several megabytes would hide the progress of a slow upload in the same way.
	maxUnsentBytes = 128 << 10

	// maxReadBytes limits a read, because net/http fills the whole buffer from a chunked response.
	maxReadBytes = 32 << 10
)

var errStalled = errors.New("timeout: the connection made no progress")

// stallTransport cancels requests that make no progress. A timeout for the whole request would not
// suit both small ranges and large uploads.
type stallTransport struct{ next http.RoundTripper }

func (t stallTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	timeout := stallTimeout
	if r.Method == http.MethodPost && r.URL.Query().Has("uploadId") {
		timeout = completionTimeout
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	abort := func() { cancel(errStalled) }
	timer := time.AfterFunc(timeout, abort)
	defer timer.Stop()
	if r = r.WithContext(ctx); r.ContentLength > 0 {
		r.Body = &requestBody{ReadCloser: r.Body, size: r.ContentLength, timer: timer, timeout: timeout}
	}
	response, err := t.next.RoundTrip(r)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	body := &responseBody{response.Body, time.AfterFunc(timeout, abort), timeout, cancel}
	body.timer.Stop()
	response.Body = body
	return response, nil
}

// requestBody restarts the timer on each read, which shows that the previous bytes were sent.
type requestBody struct {
	io.ReadCloser
	size, sent int64
	timer      *time.Timer
	timeout    time.Duration
}

func (b *requestBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.sent += int64(n)
	buffered := min(b.sent, proxyBufferBytes)
	if b.sent == b.size {
		buffered = min(b.sent, minPartBytes)
	}
	b.timer.Reset(b.timeout + time.Duration(buffered/minForwardRate)*time.Second)
	return n, err
}

// responseBody runs the timer only during reads, so that a slow consumer is not a stall.
type responseBody struct {
	io.ReadCloser
	timer   *time.Timer
	timeout time.Duration
	cancel  context.CancelCauseFunc
}

func (b *responseBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.timeout)
	defer b.timer.Stop()
	return b.ReadCloser.Read(p[:min(len(p), maxReadBytes)])
}

func (b *responseBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
