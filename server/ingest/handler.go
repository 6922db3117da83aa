package ingest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/relabel"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/bodypool"
	"github.com/strandline-db/strandline/server/internal/rejectlog"
	"github.com/strandline-db/strandline/server/internal/relabeler"
	"github.com/strandline-db/strandline/server/internal/reqtrace"
	"github.com/strandline-db/strandline/server/internal/socket"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/shard/model"
	readbudget "github.com/strandline-db/strandline/shard/model/budget"
)

// headerApplied tells where in the logs a write lies: a read that sends it back, at any
// node of a cluster, sees the write.
const headerApplied = "X-Strandline-Applied"

// headerDropped is the number of float and histogram samples that relabeling dropped from a request.
const headerDropped = "X-Strandline-Samples-Dropped"

// headerMerged is the number of samples that relabeling wrote to the series of another input.
const headerMerged = "X-Strandline-Samples-Merged"

// headerStringFields is the number of InfluxDB string fields in a request, which are not stored.
const headerStringFields = "X-Strandline-String-Fields-Ignored"

// headerRejectedExemplars is Request.RejectedExemplars.
const headerRejectedExemplars = "X-Strandline-Exemplars-Rejected"

// The headers of 2.0 that tell what was written.
const (
	headerSamples    = "X-Prometheus-Remote-Write-Samples-Written"
	headerHistograms = "X-Prometheus-Remote-Write-Histograms-Written"
	headerExemplars  = "X-Prometheus-Remote-Write-Exemplars-Written"
)

// Appender stores batches. It is called concurrently.
type Appender interface {
	// Append returns when b is stored, but for what Rejected names. It must not
	// use b, or anything that b points to, after it returned; strings in b.Metadata
	// included. When it fails, nothing is known to be stored and the sender is told
	// to try again.
	Append(ctx context.Context, b *model.Batch) (model.AppendResult, error)
}

// Handler answers remote-write requests. It is safe for concurrent use.
type Handler struct {
	o          Options
	store      Appender
	metrics    *metrics
	refusals   *refusals
	overwrites *overwrites
	buckets    *overwrites // has the bucket of each InfluxDB series; see pointCheck
	senders    *senders
	seed       maphash.Seed // for series keys
	relabeler  *relabeler.Relabeler
	dropper    *relabeler.Relabeler // has only the drops; see WithDrops
	decoders   readbudget.Pool[decoder]
	gunzippers readbudget.Pool[gunzipper]
	bodies     bodypool.Pool // decompressed
	admission  *admission
	watcher    *socket.Watcher // of the connections of running requests
	failures   *rejectlog.Logger
	databases  influxDatabases

	reserved     atomic.Int64 // see ReservedBytes
	spareInUse   atomic.Bool  // see Options.SpareMemory
	spareHistory spareHistory // only for the request that has set spareInUse

	stringsLogged sync.Once

	dropsSet   atomic.Bool
	dropsKnown chan struct{} // closed once dropsSet is true

	teamLabelReserved atomic.Bool

	clockEvidence clockEvidence
	shared        *sharedTable
	sharedReport  atomic.Pointer[sharedReport]
	storedSamples atomic.Pointer[model.Reader] // nil until CompareWithStored

	downsampled atomic.Pointer[downsampledData] // nil until ReportEstimates
	overlaps    atomic.Pointer[overlapDetector] // nil until DetectOverlaps
}

// New checks the options and returns a Handler that stores with a. o may be nil.
func New(a Appender, o *Options) (*Handler, error) {
	h := &Handler{store: a, seed: maphash.MakeSeed(), dropsKnown: make(chan struct{}), watcher: socket.NewWatcher(disconnectPoll)}
	if o != nil {
		h.o = *o
	}
	h.o.EnsureDefaults()
	if err := h.o.Validate(); err != nil {
		return nil, err
	}
	if a == nil {
		return nil, fmt.Errorf("%w: an appender is required", ErrBadOptions)
	}
	if h.o.ImportAppender == nil {
		h.o.ImportAppender = a
	}
	var err error
	if h.metrics, err = newMetrics(h.o.Registerer); err != nil {
		return nil, err
	}
	if h.relabeler, err = relabeler.New(h.o.Logger, h.o.Registerer); err != nil {
		return nil, err
	}
	if h.dropper, err = relabeler.New(h.o.Logger, nil); err != nil {
		return nil, err
	}
	if c := h.o.DropConfirmer; c != nil {
		h.relabeler.ConfirmDrops = c.Confirm
		h.dropper.ConfirmDrops = c.Confirm
	}
	h.refusals = newRefusals(h.o.Logger, h.metrics.refused)
	h.overwrites = newOverwrites(h.o.Logger, h.metrics.overwritten)
	h.buckets = newOverwrites(nil, nil)
	h.senders = newSenders(h.o.Logger)
	h.shared = newSharedTable()
	h.admission = newAdmission(&h.o, h.metrics.inFlight)
	h.failures = rejectlog.New(h.o.Logger)
	h.decoders.New = func() *decoder { return &decoder{seen: map[metaRef]struct{}{}} }
	h.gunzippers.New = func() *gunzipper { return &gunzipper{} }
	return h, nil
}

// SetRelabeling replaces the relabeling rules for all later batches. The rules must be validated, and
// must not be changed afterwards. cacheBytes limits the cache of their results. Calls must not overlap.
func (h *Handler) SetRelabeling(rules []*relabel.Config, cacheBytes int64) {
	h.relabeler.Set(rules, cacheBytes)
	h.dropper.Set(nil, cacheBytes/8)
}

// isHealthCheck reports whether a request is the GET with which Vector checks its endpoint. Other clients must not get
// 200 for a GET: a redirect turns their POST into one, and they would take the status for a successful write.
func isHealthCheck(ctx *fasthttp.RequestCtx) bool {
	return ctx.IsGet() && bytes.HasPrefix(ctx.UserAgent(), []byte("Vector/"))
}

// Handle serves a remote write request. The status is 204 if everything is stored, 400 if a part is rejected
// permanently and the rest is stored, and 503 with Retry-After if the sender should retry.
func (h *Handler) Handle(ctx *fasthttp.RequestCtx) {
	if isHealthCheck(ctx) {
		ctx.SetStatusCode(fasthttp.StatusOK)
		return
	}
	if !ctx.IsPost() {
		ctx.Response.Header.Set("Allow", fasthttp.MethodPost)
		h.answer(ctx, 0, fasthttp.StatusMethodNotAllowed, "write requests must use POST")
		return
	}
	p, err := protocolOf(string(ctx.Request.Header.ContentType()), string(ctx.Request.Header.ContentEncoding()))
	if err == nil {
		err = h.checkForwarded(ctx)
	}
	var res model.AppendResult
	if err == nil {
		err = h.serve(ctx, false, func(r *Request) (err error) {
			r.overlap.requested = len(ctx.Request.Header.Peek(headerSkipOverlap)) > 0
			res, err = h.write(r, p, ctx.PostBody())
			r.stored = res.Samples + res.Histograms
			// A 2.0 sender treats everything that is not reported as written as a failure.
			res.Samples += r.dropped.Samples
			res.Histograms += r.dropped.Histograms
			res.Exemplars += r.dropped.Exemplars
			r.overlap.report(&ctx.Response.Header, &res)
			return err
		})
	}
	if p == protocolV2 || errors.Is(err, errRefused) { // for 1.0 too: how much of it is stored
		reportWritten(&ctx.Response.Header, &res)
	}
	h.conclude(ctx, p, err)
}

func reportWritten(head *fasthttp.ResponseHeader, res *model.AppendResult) {
	head.Set(headerSamples, strconv.Itoa(res.Samples))
	head.Set(headerHistograms, strconv.Itoa(res.Histograms))
	head.Set(headerExemplars, strconv.Itoa(res.Exemplars))
}

// maxErrorText limits an error message, in bytes. Parsers quote whole lines in their errors.
const maxErrorText = 4 << 10

// conclude answers for what came of a write.
func (h *Handler) conclude(ctx *fasthttp.RequestCtx, p protocol, err error) {
	if err == nil {
		h.answer(ctx, p, fasthttp.StatusNoContent, "")
		return
	}
	code := statusOf(err)
	if code == fasthttp.StatusServiceUnavailable || code == fasthttp.StatusTooManyRequests {
		// Spread the senders, so that they don't come back all at once.
		ctx.Response.Header.Set("Retry-After", strconv.Itoa(1+rand.IntN(5)))
	}
	text := err.Error()
	if len(text) > maxErrorText {
		text = strings.ToValidUTF8(text[:maxErrorText], "") + "..."
	}
	h.answer(ctx, p, code, text)
}

func (h *Handler) answer(ctx *fasthttp.RequestCtx, p protocol, code int, text string) {
	version := "unknown"
	switch p {
	case protocolV1:
		version = "1.0"
	case protocolV2:
		version = "2.0"
	case protocolText:
		version = "text"
	}
	h.metrics.requests.WithLabelValues(version, strconv.Itoa(code)).Inc()
	ctx.SetStatusCode(code)
	if text != "" {
		h.failures.Log(ctx, code, text)
		ctx.SetContentType("text/plain; charset=utf-8")
		ctx.SetBodyString(reqtrace.ErrorText(ctx, text))
	}
}

// statusOf is the answer to an error of write.
func statusOf(err error) int {
	if errors.Is(err, model.ErrHistoryFull) { // It is normal in a large import, so alerts on 5xx must not count it.
		return fasthttp.StatusTooManyRequests
	}
	for _, e := range []error{model.ErrOverloaded, model.ErrUnavailable, model.ErrReadOnly, model.ErrClosed, model.ErrFailed, context.DeadlineExceeded, context.Canceled} {
		if errors.Is(err, e) {
			return fasthttp.StatusServiceUnavailable
		}
	}
	switch {
	case errors.Is(err, ErrUnsupported):
		return fasthttp.StatusUnsupportedMediaType
	case errors.Is(err, ErrForwardingUnchecked), errors.Is(err, errSharedBuckets), errors.Is(err, errClocksDiffer):
		return fasthttp.StatusServiceUnavailable
	case errors.Is(err, ErrForwardingLoop):
		return fasthttp.StatusLoopDetected
	case errors.Is(err, ErrTooLarge):
		return fasthttp.StatusRequestEntityTooLarge
	case errors.Is(err, ErrMalformed), errors.Is(err, textfile.ErrPacked), errors.Is(err, errRefused):
		return fasthttp.StatusBadRequest
	}
	return fasthttp.StatusInternalServerError
}

// errRefused: part of a request was refused, the rest is stored.
var errRefused = errors.New("rejected")

// write decodes and stores the body of a remote write request. If the error wraps errRefused, res counts what
// was stored.
func (h *Handler) write(r *Request, p protocol, src []byte) (res model.AppendResult, err error) {
	n, err := decodedLen(src, h.o.MaxBodyBytes)
	if err != nil {
		h.metrics.malformed.Inc()
		return res, err
	}
	r.budget.decoded = int64(n)
	if err := r.Reserve(int64(n)); err != nil {
		return res, err
	}
	d := h.decoders.Get()
	d.memory = &r.budget
	defer h.release(d)
	if n > keepBytes {
		// This buffer belongs to the request. It makes the decoder oversized, so no other request gets it through d.
		d.body = r.allocateBody(n)
	}
	expansionLimit := min(unfold*r.budget.maxBody, r.budget.expansionLimit())
	err = d.decode(p, src, n, int(expansionLimit))
	r.budget.expanded += int64(d.limit - d.spare - d.budget)
	if err != nil {
		if statusOf(err) != fasthttp.StatusServiceUnavailable {
			h.metrics.malformed.Inc()
		}
		return res, err
	}
	if len(d.batch.Series) > 0 || len(d.batch.Metadata) > 0 {
		res, err = r.append(&d.batch)
		if err != nil {
			return model.AppendResult{}, err
		}
	} else if d.bad == 0 && n > 0 && messageOf(d.body, 0) == 0 {
		h.metrics.malformed.Inc()
		return res, fmt.Errorf("%w: the protobuf message has no time series or metadata; expected a remote write request", ErrMalformed)
	}
	if d.bad > 0 {
		h.refusals.note(r.Context(), d.bad, d.firstBad, func() string { return d.firstKey })
	}
	return res, errors.Join(h.refusal(d, res.Rejected), undescribed(&d.batch, res.Undescribed))
}

// Append stores a batch that did not arrive in an HTTP request, such as the result of a scrape. The
// batch is admitted, counted and logged like a request. Because the caller
// may be unable to retry, it waits up to RequestTimeout for its admission instead of MaxWait.
//
// Append does not change b, and does not use it after it returns. If it fails, nothing is known to be
// stored. Otherwise, everything is durable except what relabeling dropped and what the result lists as
// rejected.
func (h *Handler) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	if err := h.checkGate(); err != nil {
		return model.AppendResult{}, err
	}
	leave, err := h.admission.enter(ctx, len(b.Series)*seriesBodyBytes, h.o.RequestTimeout)
	if err != nil {
		return model.AppendResult{}, err
	}
	defer leave()
	r := h.newRequest(ctx, nil)
	defer r.budget.release()
	r.setPolicy(nil)
	return r.Append(b)
}

// refused is the error for n things that were not stored. It begins with the reason: senders log
// the first 256 bytes, of which the labels of a series may take all.
func refused(n int, things string, why error, first string) error {
	return fmt.Errorf("%w; %w: %d %s, starting with %s", why, errRefused, n, things, first)
}

// undescribed is the error for metadata that was not stored, nil if all was.
func undescribed(b *model.Batch, list []model.MetadataRejection) error {
	if len(list) == 0 {
		return nil
	}
	name := b.Metadata[list[0].Metadata].Metric
	return refused(len(list), "of the request's metadata entries", list[0].Err, "metric "+strconv.Quote(name[:min(len(name), maxKeyText/4)]))
}

// refusal is the error for what of d's series was not stored, nil if all was.
func (h *Handler) refusal(d *decoder, rejected []model.Rejection) error {
	n := d.bad
	for i := range rejected {
		if _, counted := slices.BinarySearch(d.partly, rejected[i].Series); !counted {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	h.metrics.rejected.Add(float64(n))
	why, key := d.firstBad, d.firstKey
	if why == nil {
		r := rejected[0]
		if why = r.Err; r.Series >= 0 && r.Series < len(d.batch.Series) {
			key = keyText(d.batch.Series[r.Series].Key)
		}
	}
	return refused(n, "of the request's series (fully or partially)", why, key)
}

// decode fills the batch from a compressed body of n bytes.
func (d *decoder) decode(p protocol, src []byte, n, budget int) (err error) {
	d.reset(budget)
	if d.body, err = decompress(d.body, src, n); err != nil {
		return err
	}
	if messageOf(d.body, p) == protocolV2 {
		return d.decodeV2()
	}
	return d.decodeV1()
}

// messageOf returns which message a body is. No field has the same number in both, so that one which
// is sent under the other's name, as by promtool, need not be read as an empty one.
func messageOf(body []byte, named protocol) protocol {
	f := fields{b: body}
	if f.next() && f.typ == typeBytes {
		switch f.num {
		case 1, 3:
			return protocolV1
		case 4, 5:
			return protocolV2
		}
	}
	return named
}

// release puts a decoder back, emptied so that it holds on to nothing.
func (h *Handler) release(d *decoder) {
	d.memory = nil
	if d.oversized() {
		return
	}
	d.reset(0)
	d.file.Release()
	h.decoders.Put(d)
}
