package api

import (
	"slices"

	"github.com/klauspost/compress/gzip"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// compressor compresses a response into memory. See DESIGN.md for the choice of the format and the level.
type compressor struct {
	gzip *gzip.Writer
	out  []byte
}

// Write implements io.Writer, for the output of c.gzip. It never fails, so c.gzip does not either.
func (c *compressor) Write(b []byte) (int, error) {
	if len(c.out)+len(b) > cap(c.out) {
		c.out = slices.Grow(c.out, max(len(b), len(c.out))) // append would copy a large response many times
	}
	c.out = append(c.out, b...)
	return len(b), nil
}

// finish returns the compressed response.
func (c *compressor) finish() []byte {
	_ = c.gzip.Close()
	return c.out
}

// mayCompress reports whether compression is enabled and the client accepts it.
func (a *API) mayCompress(rc *fasthttp.RequestCtx) bool {
	return a.opts.GzipMinBytes >= 0 && rc.Request.Header.HasAcceptEncoding("gzip")
}

// newCompressor returns a compressor, which must be passed to freeCompressor.
func (a *API) newCompressor() *compressor {
	c := a.compressors.Get()
	if c == nil {
		c = &compressor{}
		c.gzip, _ = gzip.NewWriterLevel(c, gzip.BestSpeed) // the level is valid
	}
	c.gzip.Reset(c)
	return c
}

func (a *API) freeCompressor(c *compressor) {
	c.out = c.out[:0]
	if cap(c.out) > pooledBytesMax {
		c.out = nil
	}
	a.compressors.Put(c)
}

// compressed returns a producer of p's output in the gzip format. It charges read for the compressor and for p's pieces.
func (a *API) compressed(read *budget.Read, p producer) producer {
	return func(write func([]byte) error) error {
		memory := budget.Meter{Read: read}
		if err := memory.GrowTo(compressorBytes); err != nil {
			return err
		}
		c := a.newCompressor()
		defer a.freeCompressor(c)
		c.out = nil // The stream is charged for the capacity of its pieces.

		err := p(func(piece []byte) error {
			if err := memory.GrowTo(compressorBytes + 2*cap(piece)); err != nil { // as in stream.advance
				return err
			}
			_, _ = c.gzip.Write(piece)
			if len(c.out) < pieceBytes {
				return nil
			}

			out := c.out
			c.out = c.out[:0]
			return write(out)
		})
		if err != nil {
			return err
		}
		return write(c.finish())
	}
}

// compress adds a piece to the compressed response of e.
func (a *API) compress(e *encoder, piece []byte) {
	if e.compressor == nil {
		e.compressor = a.newCompressor()
	}
	_, _ = e.compressor.gzip.Write(piece)
}

// compressWhileEncoding makes e compress each piece when it is full, if the response can be compressed. The
// uncompressed response is then never in memory as a whole.
func (a *API) compressWhileEncoding(rc *fasthttp.RequestCtx, e *encoder) {
	if !a.mayCompress(rc) || a.opts.GzipMinBytes > pieceBytes {
		return
	}
	e.flush = func(piece []byte) error {
		a.compress(e, piece)
		if size := cap(e.compressor.out) + cap(piece); size > pooledBytesMax {
			return e.memory.GrowTo(size)
		}
		return nil
	}
}

// stopCompressing discards the pieces that e has compressed.
func (a *API) stopCompressing(e *encoder) {
	e.flush = nil
	e.flushed = 0
	if e.compressor != nil {
		a.freeCompressor(e.compressor)
		e.compressor = nil
	}
}
