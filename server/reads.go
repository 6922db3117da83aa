package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/admission"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/server/socket"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Parsing PromQL, regular expressions, YAML or JSON uses far more memory than the input itself.
const (
	// parseBytesPerByte is the memory that a request reserves per byte of its query string and body.
	parseBytesPerByte = 512
	// maxParseBytes is the limit that the parsers enforce for one request.
	maxParseBytes = 256 << 20
	// freeInput is the input size, in bytes, up to which a request reserves nothing.
	freeInput = 8 << 10
)

// statusCanceled is the status of a request whose context was canceled.
const statusCanceled = 499

var errQueueTimeout = fmt.Errorf("%w: the request timed out in the queue (%w); retry later", model.ErrOverloaded, context.DeadlineExceeded)

// serveRead calls the handler of a request within the budget of reads.
func (s *Server) serveRead(rc *fasthttp.RequestCtx, path string, r route) {
	req := budget.Request{Client: quota.Client(rc), What: describe(rc)}
	if r.admission == api.Unqueued { // so that a client can inspect a server that it has saturated
		req.Client += " (status)"
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	ctx, parsing := s.o.Budget.Hold(ctx, req)
	defer parsing.Close()
	ctx, err := s.admit(ctx, cancel, rc, r)
	if err != nil {
		api.Fail(rc, err)
		return
	}
	read := admission.Attach(ctx, rc)
	s.dispatch(rc, path, r)
	parsing.Close()

	if rc.Response.IsBodyStream() || len(rc.Response.Body()) > keptBuffer {
		if err = read.Send(rc); err == nil {
			return
		}
	} else if cause := context.Cause(ctx); rc.Response.StatusCode() == statusCanceled && errors.Is(cause, model.ErrOverloaded) {
		err = cause // The read was evicted; the client did not disconnect.
	}
	if err != nil {
		rc.Response.Header.Del(fasthttp.HeaderContentEncoding)
		api.Fail(rc, err)
	}
	_ = read.Close() // It does not fail. A small response fits in the buffers of the connection.
}

// admit charges the read of ctx for parsing the request, and begins the part of it that the handler
// uses. It calls cancel if the client disconnects or the queue timeout expires in the meantime.
func (s *Server) admit(ctx context.Context, cancel context.CancelCauseFunc, rc *fasthttp.RequestCtx, r route) (context.Context, error) {
	size := int64(len(rc.URI().QueryString()) + len(rc.Request.Body()))
	if string(rc.Path()) == api.Prefix+"read" {
		size = max(size, int64(api.ReadRequestSize(rc.Request.Body())))
	}
	// The estimate is for the worst input, so it is capped to leave memory for the read.
	if parsing := budget.Of(ctx); size > freeInput {
		if err := parsing.Reserve(min(size*parseBytesPerByte, maxParseBytes, parsing.Remaining()/2)); err != nil {
			return nil, err
		}
	}
	if r.admission != api.Queued {
		ctx, _ = budget.Part(ctx)
		return ctx, nil
	}
	defer socket.Watch(rc.Conn(), 100*time.Millisecond, func() { cancel(context.Canceled) })()
	defer time.AfterFunc(s.o.QueueTimeout, func() { cancel(errQueueTimeout) }).Stop()
	ctx, _, err := s.o.Budget.Admit(ctx, budget.Request{})
	return ctx, err
}

// describe returns the path of a request with its selectors. Other parameters may be secret.
func describe(rc *fasthttp.RequestCtx) string {
	text, selectors := shorten(rc.Path()), rc.QueryArgs().PeekMulti("match[]")
	if len(selectors) == 0 && len(rc.Request.Body()) <= freeInput {
		selectors = rc.PostArgs().PeekMulti("match[]")
	}
	if len(selectors) > 0 {
		text += " " + shorten(bytes.Join(selectors, []byte(" or ")))
	}
	return text
}
