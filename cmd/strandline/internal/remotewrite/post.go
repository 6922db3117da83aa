package remotewrite

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// maxResponseBytes limits the text that is read from a response.
const maxResponseBytes = 1024

// response is the response to one attempt. It is the zero value if there was none.
type response struct {
	code    int
	header  http.Header
	text    string
	counted bool   // it has at least one of the headers that report written samples
	written Counts // from these headers
}

func (r *response) accepted() bool { return r.code/100 == 2 }

// rejected reports whether the samples are invalid, so that a retry cannot succeed. Thanos uses 409.
func (r *response) rejected() bool {
	return r.code == http.StatusBadRequest || r.code == http.StatusConflict || r.code == http.StatusUnprocessableEntity
}

// lacksV2 reports whether the response to a 2.0 request shows that the receiver has not understood it.
func (r *response) lacksV2() bool {
	return r.code == http.StatusUnsupportedMediaType || !r.counted && (r.accepted() || r.rejected())
}

// post sends a body until it gets a final response. Those are acceptance, rejection, 413, and 415 for a 2.0 request.
func (s *Sender) post(ctx context.Context, body []byte, p Protocol) (*response, error) {
	deadline := time.Now().Add(s.o.Patience)
	for attempt := 0; ; attempt++ {
		res, err := s.attempt(ctx, body, p, attempt)
		if err != nil && ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		s.o.Observe(ctx, Attempt{Status: res.code, Header: res.header, Err: err})
		if err == nil {
			return &res, nil
		}
		if !s.o.RetryAll && !isTemporary(err) || !time.Now().Before(deadline) {
			return nil, err
		}
		delay := max(clock.Backoff(s.o.MinBackoff, s.o.MaxBackoff, attempt+1), retryAfter(res.header))
		if !clock.Sleep(ctx, clock.Real{}, min(delay, s.o.Patience)) {
			return nil, context.Cause(ctx)
		}
	}
}

// attempt sends a body once.
func (s *Sender) attempt(ctx context.Context, body []byte, p Protocol, attempt int) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, s.o.Timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.o.URL, bytes.NewReader(body))
	if err != nil {
		return response{}, err
	}
	setHeaders(req.Header, p, attempt)
	if err := s.o.Prepare(req); err != nil {
		return response{}, err
	}
	res, err := s.o.Client.Do(req)
	if err != nil {
		return response{}, err
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(res.Body, maxResponseBytes)) // the status is valid without the text
	r := response{code: res.StatusCode, header: res.Header, text: strings.ToValidUTF8(string(bytes.TrimSpace(text)), "")}
	r.written, r.counted = parseWritten(res.Header)
	redirected := res.Request != nil && res.Request.Method != http.MethodPost
	isPage := r.text != "" && strings.HasPrefix(res.Header.Get("Content-Type"), "text/html")
	switch {
	case redirected, r.accepted() && isPage:
		return r, ErrNotReceiver
	case r.accepted(), r.rejected(), r.code == http.StatusRequestEntityTooLarge, r.code == http.StatusUnsupportedMediaType && p == V2:
		return r, nil
	}
	return r, &StatusError{Code: r.code, Body: r.text}
}

func setHeaders(h http.Header, p Protocol, attempt int) {
	h.Set("Content-Encoding", "snappy")
	if p == V1 {
		h.Set("Content-Type", "application/x-protobuf")
		h.Set("X-Prometheus-Remote-Write-Version", "0.1.0")
	} else {
		h.Set("Content-Type", "application/x-protobuf;proto=io.prometheus.write.v2.Request")
		h.Set("X-Prometheus-Remote-Write-Version", "2.0.0")
	}
	if attempt > 0 {
		h.Set("Retry-Attempt", strconv.Itoa(attempt))
	}
}

func parseWritten(h http.Header) (written Counts, found bool) {
	parse := func(kind string) int {
		n, err := strconv.ParseUint(h.Get("X-Prometheus-Remote-Write-"+kind+"-Written"), 10, 31)
		if err != nil {
			return 0
		}
		found = true
		return int(n)
	}
	written = Counts{parse("Samples"), parse("Histograms"), parse("Exemplars")}
	return written, found
}

func isTemporary(err error) bool {
	if status, ok := errors.AsType[*StatusError](err); ok {
		return status.Code/100 == 5 || status.Code == http.StatusTooManyRequests || status.Code == http.StatusRequestTimeout
	}
	return !errors.Is(err, ErrNotReceiver)
}

// retryAfter returns the delay that a response requests, or 0.
func retryAfter(h http.Header) time.Duration {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return max(0, time.Until(at))
	}
	return 0
}
