package server

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/bodypool"
	"github.com/strandline-db/strandline/server/internal/routing"
)

const (
	// initialBodyBytes is the size of the first buffer for a body. The buffer doubles whenever it is full.
	initialBodyBytes = 64 << 10
	maxParameters    = 10_000  // of a form or a URL, and the number of headers and cookies
	smallBody        = 8 << 10 // such as that of a usual query
	// keptBuffer is the largest response buffer that is reused. See also dropBuffers.
	keptBuffer = 64 << 10
	// slowUpload is the duration after which an incomplete body counts towards Options.SlowBodyBytes.
	slowUpload = 100 * time.Millisecond
)

// The values of fasthttp.RequestHeader.ContentLength for a request without Content-Length.
const (
	lengthChunked = -1
	lengthMissing = -2 // It has no Transfer-Encoding either.
)

// headerNoLength marks a request with lengthMissing, which fasthttp replaces with 0 before it calls the handler. A client
// cannot send it, because the name has a colon.
const headerNoLength = ":no-length"

var (
	// errNoLength is returned if a request needs a body, but does not specify where that ends.
	errNoLength = errors.New("the request has no Content-Length header, so its body was not read; send that header, or use chunked encoding with HTTP/1.1")
	// errBodyMemory is returned when request bodies and long heads have used up Options.Memory.
	errBodyMemory = errors.New("memory limit for in-flight request bodies reached; retry later")
	// errTruncated is returned when the connection is closed before the end of the body.
	errTruncated = errors.New("the connection was closed before the end of the request body; nothing was processed")
	// errReloaded is returned if the body was skipped, but a reload has allowed the request since.
	errReloaded = errors.New("access settings changed while this request was being received; retry the request")
)

// sendsBody reports whether the method of a request is one that carries a body.
func sendsBody(h *fasthttp.RequestHeader) bool { return h.IsPost() || h.IsPut() }

// lacksLength reports whether a request has a body that HTTP defines as empty, because it has no length. Serving it would
// acknowledge a write that stores nothing, or run a deletion without the limits in its form.
func lacksLength(h *fasthttp.RequestHeader, r *routing.Route) bool {
	if len(h.Peek(headerNoLength)) == 0 {
		return false
	}

	// Other routes need no body, as in curl -X POST /-/reload.
	isForm := hasMediaType(h.ContentType(), formURLEncoded) || hasMediaType(h.ContentType(), formMultipart)
	return r.HasRawBody() || isForm && r.Data != nil
}

// readBody reads the body of an authorized request into memory, and returns the number of bytes that it has charged
// until releaseBody. It allocates at most twice as much as has arrived, whatever length the client declares.
func (s *Server) readBody(ctx *fasthttp.RequestCtx, r *routing.Route) (held int, err error) {
	if lacksLength(&ctx.Request.Header, r) {
		return 0, errNoLength
	}

	stream, length := ctx.RequestBodyStream(), ctx.Request.Header.ContentLength()
	if skipped := ctx.Request.Header.Peek(headerSkippedLength); len(skipped) > 0 {
		n, err := strconv.Atoi(string(skipped))
		switch {
		case r.Role == routing.Public: // Public routes ignore the body.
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
	maxSize := length
	if length < 0 {
		maxSize = s.o.MaxBody + 1
	}
	reserve := s.o.WriteReserve
	if r.Role == auth.Write || maxSize <= smallBody {
		reserve = 0
	}
	var body []byte
	deadline := idleDeadline{timeout: s.http.ReadTimeout}
	began, slow := time.Now(), 0 // slow is the part of s.slowBodies that this body holds
	defer func() { s.slowBodies.Release(int64(slow)) }()
	for err == nil && len(body) != length {
		size := held
		if len(body) == held {
			size = min(max(initialBodyBytes, 2*held), maxSize)
		}
		if size > slow && time.Since(began) > slowUpload {
			if !s.slowBodies.TryAcquire(int64(size - slow)) {
				return held, errBodyMemory
			}
			slow = size
		}
		if size > held {
			if !acquireAbove(s.o.Memory, int64(size-held), reserve) {
				return held, errBodyMemory
			}
			body = s.growBody(ctx, r, body, size)
			held = size
		}
		var n int
		n, err = deadline.read(ctx.Conn(), stream, body[len(body):cap(body)])
		body = body[:len(body)+n]
		if len(body) > s.o.MaxBody {
			return held, fasthttp.ErrBodyTooLarge
		}
	}
	// The error that fasthttp returns for a closed connection depends on the position in the body, and can be io.EOF.
	if head := headReaderOf(ctx.Conn()); head != nil && head.eof || errors.Is(err, io.EOF) && len(body) < length {
		return held, errTruncated
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return held, err
	}
	ctx.Request.SetBodyRaw(body)
	return held, readForm(ctx, r)
}

// pooledBodyKey is the key of the user value that holds a buffer from Server.bodyBuffers.
type pooledBodyKey struct{}

// growBody copies body to a buffer with the capacity size.
func (s *Server) growBody(ctx *fasthttp.RequestCtx, r *routing.Route, body []byte, size int) []byte {
	pooled := s.pooledBuffer(ctx, r, size)
	if pooled == nil {
		body = append(make([]byte, 0, size), body...)
		s.recycleBody(ctx)
		return body
	}
	body = append(pooled.Bytes[:0:size], body...)
	s.recycleBody(ctx)
	ctx.SetUserValue(pooledBodyKey{}, pooled)
	return body
}

// pooledBuffer returns a buffer for size bytes of a request's body, or nil if the caller must allocate one.
func (s *Server) pooledBuffer(ctx *fasthttp.RequestCtx, r *routing.Route, size int) *bodypool.Buffer {
	if !r.PoolBody {
		return nil
	}
	// Large bodies are rare, so the smaller buffers through which they grow must not survive a collection either.
	if ctx.Request.Header.ContentLength() > bodypool.MaxSize {
		return s.bodyBuffers.GetTransient(size)
	}
	return s.bodyBuffers.Get(size)
}

// recycleBody returns the pooled buffer of a request, if it has one.
func (s *Server) recycleBody(ctx *fasthttp.RequestCtx) {
	if buffer, ok := ctx.UserValue(pooledBodyKey{}).(*bodypool.Buffer); ok {
		ctx.RemoveUserValue(pooledBodyKey{})
		s.bodyBuffers.Put(buffer)
	}
}

// releaseBody frees a body, which fasthttp would keep until the response is sent. It also frees the parameters of a
// large form, which fasthttp would keep until the connection is closed.
func (s *Server) releaseBody(ctx *fasthttp.RequestCtx, held int) {
	if held > 0 {
		ctx.Request.ResetBody()
		s.recycleBody(ctx)
		if held >= initialBodyBytes {
			*ctx.PostArgs() = fasthttp.Args{}
		}
		s.o.Memory.Release(int64(held))
	}
}

// dropBuffers frees the buffers of a request after its response. An idle connection would keep over a megabyte after
// thousands of headers and parameters. Successful writes with short headers are exempt, so that they allocate nothing.
func dropBuffers(ctx *fasthttp.RequestCtx, isWrite bool) {
	if !isWrite || ctx.Response.StatusCode() >= fasthttp.StatusMultipleChoices || !hasShortHeaders(&ctx.Request.Header) {
		ctx.SetUserValue((*requestBuffers)(nil), (*requestBuffers)(ctx))
	}
}

// hasShortHeaders reports whether the buffers of the headers and the URL are small enough to be reused.
func hasShortHeaders(h *fasthttp.RequestHeader) bool {
	uri, raw := h.RequestURI(), h.RawHeaders()
	return cap(uri) <= 1<<10 && bytes.Count(uri, []byte("&")) < 8 && len(raw) <= 2<<10 && bytes.Count(raw, []byte("\n")) <= 32
}

type requestBuffers fasthttp.RequestCtx

// Close implements io.Closer. fasthttp calls it before it reuses the context, for this or another connection.
func (b *requestBuffers) Close() error {
	if hasShortHeaders(&b.Request.Header) {
		b.Request.Header.Reset()
	} else {
		b.Request.Header = fasthttp.RequestHeader{}
		*b.Request.URI() = fasthttp.URI{}
	}
	*b.Request.PostArgs() = fasthttp.Args{} // without headers, PostArgs does not read the body
	b.Response.Header = fasthttp.ResponseHeader{}
	b.Response.ReleaseBody(0)
	return nil
}
