package ingest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/bodypool"
	"github.com/strandline-db/strandline/server/internal/relabeler"
	"github.com/strandline-db/strandline/server/internal/reqtrace"
	"github.com/strandline-db/strandline/server/internal/writeoutcome"
	"github.com/strandline-db/strandline/server/pushgroups"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model"
)

// disconnectPoll is how often a running request checks whether its client has disconnected. Most
// writes finish sooner, so clients that do not wait for the response still get their samples stored.
const disconnectPoll = time.Second

// Request is a write request in progress. It holds the request's share of the limits of its Handler.
// It is not safe for concurrent use.
type Request struct {
	h        *Handler
	budget   budget
	client   client
	appender Appender
	source   source
	// assignedTimestamp is the timestamp of the samples of a text that have none.
	assignedTimestamp int64
	// messages, if not nil, receives the batches and stores them later.
	messages *MessageWriter
	// copyTo, if not nil, receives the batches unchanged; see Handler.HandleCopy.
	copyTo Appender
	// push, if not nil, also receives the batches that the decoder emits.
	push *pushgroups.Push
	// pooledBody, if not nil, is the buffer of the decompressed body.
	pooledBody *bodypool.Buffer

	dropped       relabeler.Dropped
	replaced      int   // estimates
	relabelMemory int64 // reserved for relabeling one batch
	replicaMemory int64 // reserved for renaming the replica label in one batch
	ownerMemory   int64 // reserved for withMetadataOwner
	stringFields  int   // of line protocol

	rejectedExemplars int
	overlap           skippedOverlap

	beforeRules, afterRules policyStage // see setPolicy
	teamLabel               policyStage // see rejectTeamLabel
	destination             uint64

	applied model.Applied // of all batches

	stored      int    // samples
	rejected    int    // series with rejected samples
	firstErr    error  // why the first of them was rejected
	firstSeries string // its labels
	metadataErr error  // the first rejection of metadata
}

// serve is serveAdmitted for the write of a client, which must pass Options.Gate.
func (h *Handler) serve(rc *fasthttp.RequestCtx, isText bool, handle func(*Request) error) error {
	if err := h.checkGate(); err != nil {
		return err
	}
	return h.serveAdmitted(rc, isText, handle)
}

func (h *Handler) checkGate() error {
	if h.o.Gate == nil {
		return nil
	}
	return h.o.Gate.CheckWrite()
}

// serveAdmitted runs handle once the request is admitted, with a context that is canceled when the client
// disconnects. The request sets the labels of extra_label, unless handle parses a text and does that itself.
func (h *Handler) serveAdmitted(rc *fasthttp.RequestCtx, isText bool, handle func(*Request) error) (err error) {
	var extra map[string]string
	if !isText {
		if extra, err = extraLabelsOf(rc); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancel(quota.Context(reqtrace.Context(context.Background(), rc), rc))
	defer cancel()
	defer h.watcher.Watch(rc.Conn(), cancel)()
	leave, err := h.admission.enter(ctx, admittedBytes(rc.PostBody()), h.o.MaxWait)
	if err != nil {
		return err
	}
	defer leave()
	r := h.newRequest(ctx, rc.PostBody())
	r.client = clientOfRequest(rc)
	r.source = sourceOf(rc)
	r.setPolicy(extra)
	defer func() {
		r.release()
		quota.Stored(rc, r.stored)
		report := func(header string, n int) {
			if n > 0 {
				rc.Response.Header.Set(header, strconv.Itoa(n))
			}
		}
		report(headerDropped, r.dropped.Samples+r.dropped.Histograms)
		report(headerMerged, r.dropped.Merged)
		report(headerStringFields, r.stringFields)
		report(headerReplaced, r.replaced)
		report(headerRejectedExemplars, r.rejectedExemplars)
		if len(r.applied) > 0 {
			rc.Response.Header.SetBytesV(headerApplied, r.applied.Append(nil))
		}
	}()

	err = handle(r)
	switch {
	case r.isPartial(err):
		writeoutcome.Set(rc, writeoutcome.Partial)
	case errors.Is(err, errSharedBuckets):
		writeoutcome.Set(rc, writeoutcome.OtherBucket)
	case errors.Is(err, errClocksDiffer):
		writeoutcome.Set(rc, writeoutcome.Clock)
	}
	return err
}

// isPartial reports whether a request that has ended with err was decoded, but lost some or all of its series or lines.
func (r *Request) isPartial(err error) bool {
	if err == nil {
		return r.rejected > 0 // OTLP reports a partial success with 200.
	}
	return statusOf(err) == fasthttp.StatusBadRequest && (errors.Is(err, errRefused) || r.rejected > 0 || r.stored > 0)
}

// newRequest returns a request of the client that ctx describes. body is compressed, and may be nil.
func (h *Handler) newRequest(ctx context.Context, body []byte) *Request {
	b := budget{ctx: ctx, pool: h.o.Memory, h: h, maxBody: int64(h.o.MaxBodyBytes), wire: int64(len(body))}
	b.maxHeld = requestMemory * b.maxBody
	if h.o.MemoryBytes > 0 {
		// The body's buffer is from the same pool, and an eighth is left to other requests.
		b.maxHeld = min(b.maxHeld, h.o.MemoryBytes/8*7-min(max(2*b.wire, readAhead), b.maxBody+1))
	}
	return &Request{h: h, appender: h.store, budget: b, client: clientOfContext(ctx)}
}

// release returns the request's memory and counts its size.
func (r *Request) release() {
	if r.pooledBody != nil {
		r.h.bodies.Put(r.pooledBody)
		r.pooledBody = nil
	}
	r.budget.release()
	r.h.metrics.wireBytes.Add(float64(r.budget.wire))
	r.h.metrics.bodyBytes.Add(float64(r.budget.decoded))
}

// Receive handles a POST request in a protocol that another package decodes. It calls decode with the
// decompressed body, and responds like Texts according to the returned error. The body and the
// Request are valid until decode returns.
func (h *Handler) Receive(ctx *fasthttp.RequestCtx, decode func(r *Request, body []byte) error) {
	if !ctx.IsPost() {
		ctx.Response.Header.Set("Allow", fasthttp.MethodPost)
		h.answer(ctx, protocolText, fasthttp.StatusMethodNotAllowed, "write requests must use POST")
		return
	}
	h.conclude(ctx, protocolText, h.serve(ctx, false, func(r *Request) error {
		body, err := r.decompress(string(ctx.Request.Header.ContentEncoding()), ctx.PostBody())
		if err != nil {
			return err
		}
		return decode(r, body)
	}))
}

// Context returns a context that is canceled when the client disconnects.
func (r *Request) Context() context.Context { return r.budget.ctx }

// Reserve reserves n bytes of memory until the request ends. A decoder must call it before it
// allocates the memory, and must return its error.
func (r *Request) Reserve(n int64) error { return r.budget.reserve(n) }

// Expand accounts for n bytes of labels and samples that the decoder is about to generate. It fails
// with ErrTooLarge if the total is out of proportion to the size of the body.
func (r *Request) Expand(n int64) error { return r.budget.expand(n) }

// Append relabels and stores a batch, and counts and logs the series that are rejected. The indexes in
// the result refer to b.
func (r *Request) Append(b *model.Batch) (model.AppendResult, error) {
	res, err := r.append(b)
	if err != nil {
		return model.AppendResult{}, err
	}
	r.stored += res.Samples + res.Histograms
	r.h.metrics.rejected.Add(float64(len(res.Rejected)))
	if r.rejected += len(res.Rejected); r.firstErr == nil && len(res.Rejected) > 0 {
		x := res.Rejected[0]
		r.firstErr, r.firstSeries = x.Err, keyText(b.Series[x.Series].Key)
	}
	if r.metadataErr == nil {
		r.metadataErr = undescribed(b, res.Undescribed)
	}
	return res, nil
}

func (r *Request) store(b *model.Batch) error {
	if r.push != nil {
		r.push.Add(b)
	}

	_, err := r.Append(b)
	return err
}

// Reject counts and logs a series that the decoder rejects. The key is that of model.AppendKey.
func (r *Request) Reject(key []byte, reason error) {
	r.h.metrics.rejected.Inc()
	r.h.refusals.note(r.budget.ctx, 1, reason, func() string { return keyText(key) })
	if r.rejected++; r.firstErr == nil {
		r.firstErr, r.firstSeries = reason, keyText(key)
	}
}

// FirstRejection describes the first series that was rejected, or else the first metadata. It returns
// nil if everything was stored.
func (r *Request) FirstRejection() error {
	if r.firstErr == nil {
		return r.metadataErr
	}
	return fmt.Errorf("%w (series %s)", r.firstErr, r.firstSeries)
}

// RejectedExemplars returns the number of exemplars that were not stored because of their timestamps.
func (r *Request) RejectedExemplars() int { return r.rejectedExemplars }

// rejections returns the error that reports everything that was not stored, or nil.
func (r *Request) rejections() error {
	if r.rejected == 0 {
		return r.metadataErr
	}
	return errors.Join(refused(r.rejected, "series (fully or partially)", r.firstErr, r.firstSeries), r.metadataErr)
}
