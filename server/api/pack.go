package api

import (
	"github.com/klauspost/compress/gzip"
	"github.com/valyala/fasthttp"
)

// packAhead is how much of an answer there must be before it is compressed while the rest is
// encoded, and how much is handed over at a time.
const packAhead = 256 << 10

// packing compresses the beginning of an answer beside its encoder, on another core. What was handed
// over is never changed: the encoder only appends.
type packing struct {
	w     *gzip.Writer
	parts chan []byte
	done  chan struct{}
	err   error // once done is closed
	upTo  int   // bytes of the encoder's buffer that were handed over
}

// hand gives all there is to the compressor, which begins with the first part.
func (p *packing) hand(buf []byte) {
	if p.parts == nil {
		p.parts, p.done = make(chan []byte, 16), make(chan struct{})
		go p.run()
	}
	p.parts <- buf[p.upTo:]
	p.upTo = len(buf)
}

func (p *packing) run() {
	defer close(p.done)
	for b := range p.parts {
		if p.err == nil {
			_, p.err = p.w.Write(b)
		}
	}
}

// end waits until nothing of the buffer is read any more, and returns whether a part could not be
// written.
func (p *packing) end() error {
	if p.parts == nil {
		return nil
	}
	close(p.parts)
	<-p.done
	p.parts = nil
	return p.err
}

// finish compresses what is left.
func (p *packing) finish(buf []byte) error {
	err := p.end()
	if err == nil {
		_, err = p.w.Write(buf[p.upTo:])
	}
	if err == nil {
		err = p.w.Close()
	}
	return err
}

func (a *API) newPacking(rc *fasthttp.RequestCtx) *packing {
	w, ok := a.packers.Get().(*gzip.Writer)
	if !ok {
		w, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // there is such a level
	}
	w.Reset(rc.Response.BodyWriter())
	return &packing{w: w}
}

// packsAhead has the encoder's answer compressed while it is encoded, once it is long enough.
func (a *API) packsAhead(rc *fasthttp.RequestCtx, e *encoder) {
	if a.opts.GzipMinBytes >= 0 && a.opts.GzipMinBytes <= packAhead && rc.Request.Header.HasAcceptEncoding("gzip") {
		e.pack = func() *packing { return a.newPacking(rc) }
	}
}

// stopPacking gives up what was compressed of an answer.
func (a *API) stopPacking(rc *fasthttp.RequestCtx, e *encoder) {
	e.pack = nil
	if e.packing == nil {
		return
	}
	_ = e.packing.end() // nobody gets it
	a.packers.Put(e.packing.w)
	e.packing = nil
	rc.Response.ResetBody()
}

// packed sends the answer compressed, and reports whether it could.
func (a *API) packed(rc *fasthttp.RequestCtx, e *encoder) bool {
	if e.packing == nil {
		e.packing = a.newPacking(rc)
	}
	if err := e.packing.finish(e.buf); err != nil {
		a.opts.Logger.ErrorContext(rc, "failed to compress the response", "err", err)
		a.stopPacking(rc, e)
		return false
	}
	a.packers.Put(e.packing.w)
	e.packing = nil
	rc.Response.Header.Set("Content-Encoding", "gzip")
	return true
}

// cachedFormat names compressed responses in the query cache.
const cachedFormat = "prometheus-json-gzip"

// cacheable reports whether every request with the same result gets the same response.
func (ans *answer) cacheable() bool { return ans.result != nil && len(ans.warnings) == 0 }

// cacheResponse stores a compressed response with its result, for other viewers of the same dashboard.
func cacheResponse(rc *fasthttp.RequestCtx, ans *answer) {
	if ans.cacheable() && string(rc.Response.Header.ContentEncoding()) == "gzip" {
		ans.result.KeepEncoded(cachedFormat, rc.Response.Body())
	}
}

// sendCached sends the response that cacheResponse has stored, and reports whether there was one.
func sendCached(rc *fasthttp.RequestCtx, ans *answer) bool {
	if !ans.cacheable() || !rc.Request.Header.HasAcceptEncoding("gzip") {
		return false
	}
	body := ans.result.Encoded(cachedFormat)
	if body == nil {
		return false
	}
	rc.SetContentType("application/json")
	rc.Response.Header.Add("Vary", "Accept-Encoding")
	rc.Response.Header.SetContentEncoding("gzip")
	rc.Response.SetBodyRaw(body)
	return true
}
