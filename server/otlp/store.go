package otlp

import (
	"cmp"
	"fmt"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/otlphttp"
)

// maxPooledBytes is the reserved memory above which the workspace of a request is not reused.
const maxPooledBytes = 32 << 20

// workspace has the state of one request. Its buffers are reused.
type workspace struct {
	meter      meter
	decoder    decoder
	translator translator
	appender   appender
}

func newWorkspace() *workspace {
	w := &workspace{}
	w.appender = appender{decoder: &w.decoder, described: map[description]bool{}}
	w.translator = translator{decoder: &w.decoder, out: &w.appender, families: map[instrument]*family{}}
	w.translator.names.known = map[string]string{}
	return w
}

func (h *Handler) acquire(r *ingest.Request, s *settings, defaultTS int64) *workspace {
	w := h.workspaces.Get()
	w.meter = meter{reserve: r.Reserve}
	w.decoder.meter = &w.meter
	w.decoder.settings = s
	w.decoder.seed = h.seed
	w.decoder.defaultTS = defaultTS
	w.appender.request = r
	return w
}

func (h *Handler) release(w *workspace) {
	if w.meter.reserved > maxPooledBytes {
		return
	}
	w.meter = meter{}
	w.decoder.reset()
	w.translator.reset()
	w.appender.reset()
	h.workspaces.Put(w)
}

// result is the outcome of a request that was decoded and passed to the storage.
type result struct {
	points, rejected int
	overwritten      int // deltas of earlier requests that are lost
	// reason is the first rejection, or a warning if no point was rejected.
	reason  error
	warning string // about data points that were stored, if there is no reason
}

func (r result) message() string {
	if r.reason == nil {
		return r.warning
	} else if r.rejected == 0 {
		return fmt.Sprintf("%.2000s", r.reason.Error())
	}
	return fmt.Sprintf("%d of %d data points were rejected; first error: %.2000s", r.rejected, r.points, r.reason.Error())
}

func (h *Handler) store(r *ingest.Request, contentType string, body []byte, defaultTS int64) (_ result, err error) {
	if contentType != otlphttp.Protobuf && contentType != otlphttp.JSON {
		return result{}, fmt.Errorf("%w: content type %q; expected %s or %s", ingest.ErrUnsupported, contentType, otlphttp.Protobuf, otlphttp.JSON)
	}
	s, err := h.config.Load().settings(r.Context())
	if err != nil {
		return result{}, err
	}
	w := h.acquire(r, s, defaultTS)
	defer h.release(w)
	var unknown string
	if contentType == otlphttp.JSON {
		if body, unknown, err = transcode(&w.meter, h.schema, body); err != nil {
			return result{}, err
		}
	}
	if err := w.decoder.decode(body); err != nil {
		return result{}, err
	}
	if err := r.Expand(w.decoder.expansion); err != nil {
		return result{}, err
	}
	w.meter.spend(2 * int(min(w.decoder.expansion, 2*batchBytes))) // for one batch
	w.appender.samples.init(&w.meter, h.seed, w.decoder.maxSamples)
	w.appender.findLateCounters(&h.exports)
	if w.meter.err != nil {
		return result{}, w.meter.err
	}

	if err := cmp.Or(w.translator.translate(), r.Context().Err()); err != nil {
		return result{}, err
	}
	h.exports.record(w.appender.late.exports)

	res := w.result(r)
	if w.appender.merged != "" {
		r.ReportSharedSeries(w.appender.merged)
	}
	if unknown != "" && res.reason == nil {
		res.reason = fmt.Errorf("the unknown field %.100q was ignored; expected an OTLP metrics request, with labels in \"attributes\"", unknown)
	}
	return res, nil
}

// result counts the data points of a request that was stored.
func (w *workspace) result(r *ingest.Request) result {
	d := &w.decoder
	res := result{points: d.invalid + len(d.points), rejected: d.invalid, reason: cmp.Or(d.firstErr, r.FirstRejection()), warning: cmp.Or(w.appender.merged, w.appender.warning)}
	for i := range d.points {
		if p := &d.points[i]; p.rejected || p.into != nil && p.into.rejected {
			res.rejected++
		}
	}
	for range d.invalid + w.translator.untranslated { // The appender has counted and logged the other rejections.
		r.Reject(nil, res.reason)
	}
	if n := r.RejectedExemplars(); n > 0 && res.warning == "" {
		res.warning = fmt.Sprintf("%d exemplars were not stored, because their time_unix_nano is before the retention period or too far in the future", n)
	}
	var lost error
	res.overwritten, lost = w.appender.overwritten()
	res.reason = cmp.Or(res.reason, lost)
	return res
}
