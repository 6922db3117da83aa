package scrapeloop

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/prometheus/prometheus/scrape"

	"github.com/strandline-db/strandline/server/internal/scrapepage"
)

// maxErrorBody is the size up to which the body of an error response is read, so that its connection can be reused.
const maxErrorBody = 64 << 10

// fetch sends the request of a scrape, and reads the response. If the preference for protobuf can be the cause of a failure,
// it repeats the request without it, within the same timeout.
func (l *loop) fetch(page *scrapepage.Page, s *settings, tx Transaction) *scrapepage.Result {
	if s.err != nil {
		return page.Fail(tx.Time().UnixMilli(), s.err)
	}

	ctx, cancel := context.WithCancelCause(l.shared.ctx)
	defer cancel(nil)
	timer := newTimeout(l.timeout, cancel)
	defer timer.stop()
	request := scrapeRequest{ctx: ctx, timer: timer, settings: s, tx: tx}

	if l.fallback.remaining > 0 || !prefersProtobuf(&s.Job, l.target, page) {
		r, _ := l.attempt(page, &request)
		l.fallback.remaining = max(0, l.fallback.remaining-1)
		if r.Err != nil { // The target may return as a version whose protobuf works.
			l.fallback = textFallback{}
		}
		return r
	}

	request.replacesText = true
	r, formatSuspected := l.attempt(page, &request)
	if r.Err == nil {
		l.fallback = textFallback{}
		return r
	}
	if !formatSuspected || ctx.Err() != nil || timer.resume() != nil {
		return r
	}

	protobufErr := r.Err
	r.Retract()
	request.replacesText = false
	r, _ = l.attempt(page, &request)
	if r.Err == nil {
		l.fallback.extend()
		l.logger.Debug("Scraped a text format, because the request for protobuf failed", "target", l.target.Target, "err", protobufErr)
	}
	return r
}

// scrapeRequest is the request of one scrape.
type scrapeRequest struct {
	ctx          context.Context // canceled by timer
	timer        *timeout
	settings     *settings
	tx           Transaction
	replacesText bool // see scrapepage.Response
}

// attempt sends a request whose timer is running, reads the response, and leaves the timer stopped. formatSuspected reports
// whether a failure could be specific to protobuf.
func (l *loop) attempt(page *scrapepage.Page, request *scrapeRequest) (_ *scrapepage.Result, formatSuspected bool) {
	timestamp := request.tx.Time().UnixMilli()
	res, err := l.send(request)
	request.timer.stop()
	if err != nil {
		return page.Fail(timestamp, err), rejectsFormat(err)
	}
	defer res.Body.Close()

	r := page.Read(l.shared.ctx, timestamp, scrapepage.Response{
		ContentType:     res.Header.Get("Content-Type"),
		ContentEncoding: res.Header.Get("Content-Encoding"),
		Body:            &timedBody{ctx: request.ctx, body: res.Body, timer: request.timer},
		ReplacesText:    request.replacesText,
	}, request.tx.Reserve)

	// These limits apply to the series, which are the same in every format.
	overLimit := errors.Is(r.Err, scrapepage.ErrSampleLimit) || errors.Is(r.Err, scrapepage.ErrLabelLimit)
	return r, !r.IsText && !overLimit
}

// send returns a response with the status 200.
func (l *loop) send(request *scrapeRequest) (*http.Response, error) {
	ctx, s := request.ctx, request.settings
	client, err := s.Client(l.target.GetValue(scrape.UnixSocketLabel))
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, l.target.String(), http.NoBody)
	if err != nil {
		return nil, err
	}

	encoding := "identity"
	if s.Config.EnableCompression {
		encoding = "gzip"
	}
	accept := s.accept
	if request.replacesText {
		accept = s.acceptProtobuf
	}
	req.Header.Set("Accept", accept)
	req.Header.Set("Accept-Encoding", encoding)
	req.Header.Set("User-Agent", l.shared.UserAgent)
	req.Header.Set("X-Prometheus-Scrape-Timeout-Seconds", strconv.FormatFloat(l.timeout.Seconds(), 'f', -1, 64))

	res, err := client.Do(req)
	if err != nil {
		return nil, withCause(ctx, err)
	}
	if res.StatusCode != http.StatusOK {
		defer res.Body.Close()
		_, _ = io.CopyN(io.Discard, res.Body, maxErrorBody) // the status is the error
		return nil, &statusError{code: res.StatusCode, text: res.Status}
	}
	return res, nil
}

// withCause replaces the cause of a canceled request with that of its context. HTTP/2 does not report it.
func withCause(ctx context.Context, err error) error {
	failure, ok := errors.AsType[*url.Error](err)
	if ok && ctx.Err() != nil && errors.Is(err, context.Canceled) {
		failure.Err = context.Cause(ctx)
	}
	return err
}
