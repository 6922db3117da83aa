package api

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"log/slog"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/admission"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// maxBuffered is the estimated size above which a response is always streamed. Buffering lets the
	// query cache keep the compressed response.
	maxBuffered = 64 << 20
	// pieceBytes is the size at which a streamed response is written.
	pieceBytes = 64 << 10
	// compressorBytes is the memory of a gzip.Writer and its buffers.
	compressorBytes = 1 << 20
	// maxHeadroom limits the memory that must be free when a stream starts.
	maxHeadroom = 32 << 20
)

// streams reports whether a response is too large to be buffered. HTTP/1.0 has no chunked encoding.
func (ans *answer) streams(ctx context.Context, rc *fasthttp.RequestCtx) bool {
	return int64(ans.size) > min(maxBuffered, max(pooledBytesMax, budget.Of(ctx).Remaining()/16)) && rc.Request.Header.IsHTTP11()
}

// streamAnswer encodes a response while it is sent.
func (a *API) streamAnswer(ctx context.Context, rc *fasthttp.RequestCtx, ans *answer) error {
	if ans.size > a.opts.MaxResponseBytes { // Find out while the status can still be set.
		dryRun := &encoder{max: a.opts.MaxResponseBytes, flush: func([]byte) error { return context.Cause(ctx) }}
		if err := dryRun.answer(ans); err != nil {
			return err
		}
	}

	encode := func(write func([]byte) error) error {
		e := &encoder{max: a.opts.MaxResponseBytes, flush: write}
		if err := e.answer(ans); err != nil {
			return err
		}
		return write(e.buf)
	}

	done := ans.done
	ans.done = nil
	if _, err := a.streamCompressible(ctx, done, rc, "", func(context.Context) producer { return encode }); err != nil {
		return err
	}
	rc.SetContentType(cmp.Or(ans.kind, "application/json"))
	return nil
}

// streamCompressible is like stream, and compresses the response if the client accepts that.
func (a *API) streamCompressible(ctx context.Context, release func(), rc *fasthttp.RequestCtx, kind string, produce func(context.Context) producer) (*answer, error) {
	compress := a.mayCompress(rc)
	ans, err := a.stream(ctx, release, rc, kind, func(ctx context.Context) producer {
		if compress {
			return a.compressed(budget.Of(ctx), produce(ctx))
		}
		return produce(ctx)
	})
	if err != nil {
		return nil, err
	}

	rc.Response.Header.Add("Vary", "Accept-Encoding")
	if compress {
		rc.Response.Header.SetContentEncoding("gzip")
	}
	return ans, nil
}

// stream responds with pieces that are produced while they are sent, after the handler has returned.
// It calls release, if that is not nil, when the response has ended.
func (a *API) stream(request context.Context, release func(), rc *fasthttp.RequestCtx, kind string, produce func(context.Context) producer) (*answer, error) {
	ctx, cancel := admission.Of(rc).WithCancel(context.WithoutCancel(request))
	unbind := context.AfterFunc(a.base, func() { cancel(model.ErrClosed) })
	next, stop := iter.Pull2(piecesOf(produce(ctx)))
	read := budget.Of(ctx)
	s := &stream{ctx: ctx, next: next, log: a.opts.Logger, memory: budget.Meter{Read: read}, end: func() {
		stop()
		unbind()
		cancel(nil)
		if release != nil {
			release()
		}
	}}
	// Until the first piece, nothing is written, so only the request's context detects a disconnect.
	detach := context.AfterFunc(request, func() { cancel(context.Cause(request)) })
	err := s.advance()
	detach()
	// A stream that runs out of memory later can only be aborted, so streams start only while some is free.
	if headroom := min(maxHeadroom, read.Remaining()/4); err == nil {
		if err = read.Reserve(headroom); err == nil {
			read.Release(headroom)
		}
	}
	if err != nil && !errors.Is(err, errEnd) { // The status can still be set.
		return nil, errors.Join(err, s.Close())
	}
	s.request = admission.Of(rc)
	rc.SetBodyStream(s, -1)
	return &answer{kind: kind}, nil
}

// errEnd follows the last piece of a stream. Unlike io.EOF, the storage cannot return it.
var errEnd = errors.New("end of the response")

// stream is the body of a response that is produced while it is sent.
type stream struct {
	ctx     context.Context
	next    func() ([]byte, error, bool)
	log     *slog.Logger
	memory  budget.Meter // for the largest piece, and as much again for its source
	request *admission.Read
	end     func() // called once
	rest    []byte // of the current piece
}

// advance produces the next piece.
func (s *stream) advance() error {
	piece, err, more := s.next()
	if !more {
		return errEnd
	}
	s.rest = piece
	return cmp.Or(err, context.Cause(s.ctx), s.memory.GrowTo(2*cap(piece)))
}

// fill makes s.rest non-empty, or returns io.EOF. After another error, the client sees that the
// response is incomplete.
func (s *stream) fill() error {
	for len(s.rest) == 0 {
		switch err := s.advance(); {
		case errors.Is(err, errEnd):
			_ = s.Close() // It does not fail. A client that sees the end may send its next request immediately.
			return io.EOF
		case err != nil:
			s.log.ErrorContext(s.ctx, "streamed response ended early", "err", err)
			return err
		}
		s.memory.Read.Yield() // The response has not stalled.
	}
	return nil
}

// Read implements io.Reader.
func (s *stream) Read(p []byte) (int, error) {
	if err := s.fill(); err != nil {
		return 0, err
	}
	n := copy(p, s.rest)
	s.rest = s.rest[n:]
	return n, nil
}

// SupportsBodyWriteTo implements fasthttp.BodyWriterTo. With Read, fasthttp sends 4 KiB at a time.
func (*stream) SupportsBodyWriteTo() bool { return true }

// WriteTo implements io.WriterTo.
func (s *stream) WriteTo(w io.Writer) (total int64, err error) {
	for err = s.fill(); err == nil; err = s.fill() {
		n, err := w.Write(s.rest)
		if total, s.rest = total+int64(n), nil; err != nil {
			return total, err
		}
	}
	if s.end == nil { // fill has reached the end
		return total, nil
	}
	return total, err
}

// Close implements io.Closer. It may be called more than once.
func (s *stream) Close() error {
	if s.end != nil {
		s.end()
		s.end = nil
	}
	return s.request.Close()
}
