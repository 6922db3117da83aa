package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"
	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/socket"
	"github.com/strandline-db/strandline/server/tracing"
)

const (
	// firstPiece is how much memory a body gets before any of it has come; then it doubles.
	firstPiece    = 64 << 10
	maxParameters = 10_000  // of a form, or of a long URL
	smallBody     = 8 << 10 // such as that of a usual query
	// keptBuffer is the largest response buffer that is reused. See also dropBuffers.
	keptBuffer = 64 << 10
	// lingerTime is how long a sender may go on with a body that nobody wants.
	lingerTime = 30 * time.Second
	// slowUpload is the duration after which an incomplete body counts towards Options.SlowBodyBytes.
	slowUpload = 100 * time.Millisecond
)

var (
	// errNoRoom is returned when request bodies and long URLs have used up Options.Memory.
	errNoRoom = errors.New("memory limit for in-flight request bodies reached; retry later")
	// errTruncated is returned when the connection is closed before the end of the body.
	errTruncated = errors.New("the connection was closed before the end of the request body; nothing was processed")
	// errReloaded: the request was not permitted when it came, and now is.
	errReloaded = errors.New("access settings changed while this request was being received; retry the request")
)

// declared is the header under which received leaves the length of a body that it has taken
// off a request. No client can send one with a colon.
const declared = ":declared"

// received is told of each request's head before anything else looks at it. It takes off a
// body that is not to be read: fasthttp would ask for it, or wait until it begins, before it
// calls handle.
func (s *Server) received(h *fasthttp.RequestHeader) fasthttp.RequestConfig {
	defer func() {
		if p := recover(); p != nil { // fasthttp does not recover, so the process would exit.
			s.logPanic(context.Background(), "", p)
			skipBody(h)
		}
	}()
	settle(h)
	s.strip(h)
	s.stripPrometheus(h)
	if n := h.ContentLength(); (n > 0 || n == -1) && !s.wants(h, n) {
		skipBody(h)
	}
	return fasthttp.RequestConfig{}
}

// skipBody keeps fasthttp from reading the body of a request, and closes the connection after the response.
func skipBody(h *fasthttp.RequestHeader) {
	h.Set(declared, strconv.Itoa(h.ContentLength()))
	h.SetContentLength(0)
	h.Del("Expect")
	h.SetConnectionClose()
}

// wants reports whether a body of n bytes, -1 if nobody knows, is to be read.
func (s *Server) wants(h *fasthttp.RequestHeader, n int) bool {
	u := fasthttp.AcquireURI()
	defer fasthttp.ReleaseURI(u)
	if err := u.Parse(h.Host(), h.RequestURI()); err != nil {
		return false
	}
	r := s.routeOfURI(string(h.Method()), u)
	id, why := s.authorize(h, nil, r)
	if a := s.auth.Load(); why != nil && a != nil && a.AcceptsCertificates() && credentials(h, r) == "" {
		why = nil // The connection is not known here. Without a valid certificate, handle does not read the body.
	}
	return why == nil && r.role != "" && n <= s.o.MaxBody && s.quotas.Over(id.Caller(), r.reads()) == ""
}

// acquireAbove acquires n bytes if that leaves the reserve free.
func acquireAbove(pool *semaphore.Weighted, n, reserve int64) (ok bool) {
	if ok = pool.TryAcquire(n + reserve); ok {
		pool.Release(reserve)
	}
	return ok
}

// receive reads the body of a request that may be served, so that handlers find it in memory,
// and returns how many bytes of that it holds: until release. It takes no more than twice
// what has come, whatever the sender declares.
func (s *Server) receive(ctx *fasthttp.RequestCtx, r route) (held int, err error) {
	if err := complete(ctx); err != nil {
		return 0, err
	}
	stream, length := ctx.RequestBodyStream(), ctx.Request.Header.ContentLength()
	if left := ctx.Request.Header.Peek(declared); len(left) > 0 {
		n, err := strconv.Atoi(string(left))
		switch {
		case r.role == "": // it is answered without
			linger(ctx)
			return 0, nil
		case err == nil && n > s.o.MaxBody:
			return 0, fasthttp.ErrBodyTooLarge
		}
		return 0, errReloaded
	}
	if stream == nil {
		return 0, nil
	}
	most := length // to make room for
	if length < 0 {
		most = s.o.MaxBody + 1
	}
	reserve := s.o.WriteReserve
	if r.role == auth.Write || most <= smallBody {
		reserve = 0
	}
	var body []byte
	deadline := idleDeadline{timeout: s.http.ReadTimeout}
	began, slow := time.Now(), 0 // slow is the part of s.slowBodies that this body holds
	defer func() { s.slowBodies.Release(int64(slow)) }()
	for err == nil && len(body) != length {
		size := held
		if len(body) == held {
			size = min(max(firstPiece, 2*held), most)
		}
		if size > slow && time.Since(began) > slowUpload {
			if !s.slowBodies.TryAcquire(int64(size - slow)) {
				return held, errNoRoom
			}
			slow = size
		}
		if size > held {
			if !acquireAbove(s.o.Memory, int64(size-held), reserve) {
				return held, errNoRoom
			}
			body = append(s.room(ctx, size), body...)
			held = size
		}
		var n int
		n, err = deadline.read(ctx.Conn(), stream, body[len(body):cap(body)])
		if body = body[:len(body)+n]; len(body) > s.o.MaxBody {
			return held, fasthttp.ErrBodyTooLarge
		}
	}
	// fasthttp returns io.EOF both after the last chunk and when the connection ends between chunks.
	if l := lineOf(ctx.Conn()); l != nil && l.eof || errors.Is(err, io.EOF) && len(body) < length {
		return held, errTruncated
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return held, err
	}
	ctx.Request.SetBodyRaw(body)
	return held, readForm(ctx, r)
}

// piece is the key of the user value that holds what a request has of Server.pieces.
type piece struct{}

// room returns memory for a body. That of the usual remote-write is used again: it would be most of a
// server's garbage.
func (s *Server) room(ctx *fasthttp.RequestCtx, size int) []byte {
	if size > firstPiece || size < firstPiece/4 || string(ctx.Path()) != "/api/v1/write" {
		return make([]byte, 0, size)
	}
	p, _ := s.pieces.Get().(*[firstPiece]byte)
	if p == nil {
		p = new([firstPiece]byte)
	}
	ctx.SetUserValue(piece{}, p)
	return p[:0:size]
}

// release lets go of a body, which fasthttp would keep until the answer is sent, and of the form
// made of a large one, which it would keep as long as the connection.
func (s *Server) release(ctx *fasthttp.RequestCtx, held int) {
	forget(ctx)
	if held > 0 {
		ctx.Request.ResetBody()
		if p := ctx.UserValue(piece{}); p != nil {
			ctx.RemoveUserValue(piece{})
			s.pieces.Put(p)
		}
		if held >= firstPiece {
			*ctx.PostArgs() = fasthttp.Args{}
		}
		s.o.Memory.Release(int64(held))
	}
}

// dropBuffers frees the buffers of a request after its response. An idle connection would keep over a megabyte after
// thousands of headers and parameters. Successful writes with short headers are exempt, so that they allocate nothing.
func dropBuffers(ctx *fasthttp.RequestCtx, r route) {
	if h := &ctx.Request.Header; r.role != auth.Write || !r.rawBody || ctx.Response.StatusCode() >= fasthttp.StatusMultipleChoices ||
		len(h.RequestURI()) > 256 || len(h.RawHeaders()) > 2<<10 || bytes.Count(h.RawHeaders(), []byte("\n")) > 32 {
		ctx.SetUserValue((*requestBuffers)(nil), (*requestBuffers)(ctx))
	}
}

type requestBuffers fasthttp.RequestCtx

// Close implements io.Closer. fasthttp calls it before it reuses the context, for this or another connection.
func (b *requestBuffers) Close() error {
	b.Request.Header = fasthttp.RequestHeader{} // first, so that PostArgs does not read the body
	*b.Request.URI(), *b.Request.PostArgs(), b.Response.Header = fasthttp.URI{}, fasthttp.Args{}, fasthttp.ResponseHeader{}
	b.Response.ReleaseBody(0)
	return nil
}

// unread answers a request that could not be read. One that was slow may be a write, and its
// sender drops for ever what is answered 4xx, 408 too: it is told to try again.
func (s *Server) unread(ctx *fasthttp.RequestCtx, err error) {
	var head *fasthttp.ErrSmallBuffer
	var late net.Error
	switch {
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		httpjson.Error(ctx, fasthttp.StatusRequestEntityTooLarge, "bad_data", fmt.Sprintf("request body is larger than %d bytes: send less data or raise max-body-bytes", s.o.MaxBody))
	case errors.As(err, &head):
		httpjson.Error(ctx, fasthttp.StatusRequestHeaderFieldsTooLarge, "bad_data", fmt.Sprintf("request path and headers are larger than %d bytes", headBuffer))
	case errors.Is(err, errLongURL):
		httpjson.Error(ctx, fasthttp.StatusRequestURITooLong, "bad_data", errLongURL.Error())
	case errors.Is(err, errNoRoom): // fasthttp says more of that of a head
		again(ctx, errNoRoom.Error())
	case errors.Is(err, errReloaded):
		again(ctx, errReloaded.Error())
	case errors.As(err, &late) && late.Timeout():
		again(ctx, "timed out reading the request")
	case errors.Is(err, errParameters), errors.Is(err, errForm), errors.Is(err, errTruncated):
		httpjson.Error(ctx, fasthttp.StatusBadRequest, "bad_data", err.Error())
	default:
		httpjson.Error(ctx, fasthttp.StatusBadRequest, "bad_data", "malformed HTTP/1.1 request")
	}
	linger(ctx)
}

// again tells the sender to try again.
func again(ctx *fasthttp.RequestCtx, why string) {
	httpjson.Error(ctx, fasthttp.StatusServiceUnavailable, "unavailable", why)
	ctx.Response.Header.Set("Retry-After", "1")
}

// unheard answers a request whose head did not come. To who has sent nothing at all nothing is
// said: clients keep a connection in reserve, and would take that for the answer to their next
// request.
func (s *Server) unheard(ctx *fasthttp.RequestCtx, err error) {
	c, ours := socket.Bottom(ctx.Conn()).(*conn)
	if late, bare := err.(net.Error); bare && ours && late.Timeout() { // with a part of a head it is wrapped
		c.mute.Store(true)
		return
	}
	ctx.Response.Header.Set(tracing.HeaderRequest, tracing.Identify(ctx))
	s.unread(ctx, err)
	dropBuffers(ctx, route{})
}

// hasBody reports whether the request came with a body.
func hasBody(ctx *fasthttp.RequestCtx) bool {
	return ctx.RequestBodyStream() != nil || len(ctx.Request.Header.Peek(declared)) > 0
}

// linger ends the connection after the answer, in a way that lets the sender read it.
func linger(ctx *fasthttp.RequestCtx) {
	ctx.SetConnectionClose()
	if c, ok := socket.Bottom(ctx.Conn()).(*conn); ok {
		c.lingers.Store(true)
	}
}

// conn is a connection that may be closed while the peer is still sending. The system then
// resets a connection, and with it goes an answer that the peer has not read yet.
type conn struct {
	*net.TCPConn
	first   firstLine
	lingers atomic.Bool
	mute    atomic.Bool // nothing more is sent
	// writes limits how long Write waits, until a caller sets a write deadline of its own. That
	// happens when the connection is hijacked and when TLS closes it.
	writes      idleDeadline
	ownDeadline atomic.Bool
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) { return c.first.read(c.TCPConn, b) }

func (c *conn) line() *firstLine { return &c.first }

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if c.mute.Load() {
		return len(b), nil
	}
	if c.ownDeadline.Load() {
		return c.TCPConn.Write(b)
	}
	return c.writes.write(c.TCPConn, b)
}

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	c.ownDeadline.Store(true)
	return c.TCPConn.SetDeadline(t)
}

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error {
	c.ownDeadline.Store(true)
	return c.TCPConn.SetWriteDeadline(t)
}

// Close implements net.Conn. If the connection lingers, it says that nothing more will come, and
// passes over what the peer sends until it closes too.
func (c *conn) Close() error {
	if c.lingers.Swap(false) && c.CloseWrite() == nil && c.SetReadDeadline(time.Now().Add(lingerTime)) == nil {
		_, _ = io.Copy(io.Discard, c.TCPConn) // it ends with the peer or the time
	}
	return c.TCPConn.Close()
}
