package remotewrite

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

// maxResponseBytes limits the text that is read from a response.
const maxResponseBytes = 4096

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

// statusError describes a response that has not accepted all samples.
func (r *response) statusError() error {
	description := fmt.Errorf("the receiver returned HTTP status %d %s: %s", r.code, http.StatusText(r.code), r.text)
	return client.NewStatusError(r.code, r.header, description)
}

// format is the content type of a request.
type format struct {
	protocol Protocol
	// summaries marks downsampled data, so that a receiver that would store it as exemplars rejects the request.
	summaries   bool
	skipOverlap bool // see Buffer.SkipOverlap
}

// lacksV2 reports whether the response to a 2.0 request shows that the receiver has not understood it.
func (r *response) lacksV2() bool {
	return r.code == http.StatusUnsupportedMediaType || !r.counted && (r.accepted() || r.rejected())
}

// post sends a body until it gets a final response. Those are acceptance, rejection, 413, and 415 for a 2.0 request.
func (s *Sender) post(ctx context.Context, body []byte, f format) (*response, error) {
	var res response
	attempts := 0
	err := s.retryPolicy().Run(ctx, func() (err error) {
		res, err = s.attempt(ctx, body, f, attempts)
		attempts++
		if err == nil || ctx.Err() == nil {
			s.o.Observe(ctx, Attempt{Status: res.code, Header: res.header, Err: err})
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return &res, nil
}

// retryPolicy returns the policy for a request that starts now.
func (s *Sender) retryPolicy() client.Policy {
	if s.o.policy != nil {
		return *s.o.policy
	}
	deadline := time.Now().Add(s.o.Patience)
	patience := func(err error) time.Duration {
		if !s.o.RetryAll && !isTemporary(err) || !time.Now().Before(deadline) {
			return 0
		}
		return s.o.Patience
	}
	return client.Policy{Patience: patience, MinBackoff: s.o.MinBackoff, MaxBackoff: s.o.MaxBackoff}
}

// attempt sends a body once.
func (s *Sender) attempt(ctx context.Context, body []byte, f format, attempt int) (response, error) {
	if s.o.policy == nil { // The client of a command has its own timeouts.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.o.Timeout)
		defer cancel()
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.o.URL, bytes.NewReader(body))
	if err != nil {
		return response{}, err
	}
	setHeaders(req.Header, f, attempt)
	if err := s.o.Prepare(req); err != nil {
		return response{}, err
	}
	res, err := s.o.Client.Do(req)
	if err != nil {
		return response{}, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, maxResponseBytes))
	if client.IsTimeout(err) { // After other errors, the status is valid without the text.
		return response{}, err
	}
	r := response{code: res.StatusCode, header: res.Header, text: strings.ToValidUTF8(string(bytes.TrimSpace(text)), "")}
	r.written, r.counted = parseWritten(res.Header)
	redirected := res.Request != nil && res.Request.Method != http.MethodPost
	isPage := r.text != "" && strings.HasPrefix(res.Header.Get("Content-Type"), "text/html")
	switch {
	case redirected, r.accepted() && isPage:
		return r, ErrNotReceiver
	case r.accepted(), r.rejected(), r.code == http.StatusRequestEntityTooLarge, r.code == http.StatusUnsupportedMediaType && f.protocol == V2:
		return r, nil
	}
	return r, r.statusError()
}

func setHeaders(h http.Header, f format, attempt int) {
	h.Set("Content-Encoding", "snappy")
	if f.protocol == V1 {
		h.Set("Content-Type", "application/x-protobuf")
		h.Set("X-Prometheus-Remote-Write-Version", "0.1.0")
	} else {
		h.Set("Content-Type", "application/x-protobuf;proto=io.prometheus.write.v2.Request")
		h.Set("X-Prometheus-Remote-Write-Version", "2.0.0")
	}
	if f.summaries {
		h.Set("Content-Type", "application/x-protobuf;proto=strandline.downsampled.io.prometheus.write.v2.Request")
	}
	if f.skipOverlap {
		h.Set(headerSkipOverlap, "1")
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

// isTemporary is for a long-running sender, which also outlasts an unreadable file of credentials or the status 501.
func isTemporary(err error) bool {
	if status := client.StatusOf(err); status != 0 {
		return client.IsTemporary(err) || status == http.StatusNotImplemented
	}
	return !errors.Is(err, ErrNotReceiver)
}
