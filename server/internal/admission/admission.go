package admission

import (
	"context"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/socket"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Read is the read of one request. A nil *Read supports all methods except Send.
type Read struct {
	ctx     context.Context
	sent    func()        // nil unless the response is being sent
	unbind  []func()      // each cancels a result of Context
	timeout time.Duration // that the client has requested; 0: none
}

type readKey struct{}

// Attach makes the read of ctx the read of a request. fasthttp closes it after the response, or when
// the connection fails.
func Attach(ctx context.Context, rc *fasthttp.RequestCtx) *Read {
	r := &Read{ctx: ctx}
	rc.SetUserValue(readKey{}, r)
	return r
}

// Of returns the read of a request, or nil.
func Of(rc *fasthttp.RequestCtx) *Read {
	r, _ := rc.UserValue(readKey{}).(*Read)
	return r
}

// SetTimeout records the timeout that the client has requested, so that restarts do not exceed it.
func (r *Read) SetTimeout(d time.Duration) {
	if r != nil {
		r.timeout = d
	}
}

// Timeout returns the timeout that the client has requested, but at most limit.
func (r *Read) Timeout(limit time.Duration) time.Duration {
	if r == nil || r.timeout == 0 {
		return limit
	}
	return min(r.timeout, limit)
}

// Context returns a child of ctx that carries the read and is canceled with it.
func (r *Read) Context(ctx context.Context) context.Context {
	if r == nil {
		return ctx
	}
	ctx, _ = r.WithCancel(ctx) // Close cancels it
	return ctx
}

// WithCancel is like Context, and also returns a function that cancels the child.
func (r *Read) WithCancel(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if r == nil {
		return ctx, cancel
	}
	stop := context.AfterFunc(r.ctx, func() { cancel(context.Cause(r.ctx)) })
	r.unbind = append(r.unbind, func() { stop(); cancel(context.Cause(r.ctx)) })
	return readContext{ctx, r.ctx}, cancel
}

// readContext is a context that also has the values of a read's context.
type readContext struct {
	context.Context
	read context.Context
}

// Value implements context.Context.
func (c readContext) Value(key any) any {
	if v := c.Context.Value(key); v != nil {
		return v
	}
	return c.read.Value(key)
}

// Send prepares for a response that may have to wait for the client. The read yields its slot, but
// keeps the memory of the response and counts against the client's max-reads. If the read is canceled,
// the connection is reset. After an error, the caller must replace the response.
func (r *Read) Send(rc *fasthttp.RequestCtx) error {
	read := budget.Of(r.ctx)
	if !rc.Response.IsBodyStream() { // only the body is left
		missing := int64(cap(rc.Response.Body())) - read.Bytes()
		read.Release(-missing)
		if err := read.Reserve(missing); err != nil {
			return err
		}
	}
	if err := context.Cause(r.ctx); err != nil {
		return err
	}
	read.Yield()
	conn, endQuota := rc.Conn(), quota.Streams(rc)
	stop := context.AfterFunc(r.ctx, func() { socket.Reset(conn) })
	r.sent = func() { stop(); endQuota() }
	return nil
}

// Close implements io.Closer. It ends the read, and may be called more than once.
func (r *Read) Close() error {
	if r == nil {
		return nil
	}
	if r.sent != nil {
		r.sent()
		r.sent = nil
	}
	for _, unbind := range r.unbind { // first, because the end of the read would start a goroutine for each
		unbind()
	}
	r.unbind = nil
	budget.Of(r.ctx).Close()
	return nil
}
