package otlp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"sync/atomic"

	"github.com/prometheus/prometheus/config"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/otlphttp"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Path is the path of the OTLP endpoint, as in Prometheus.
const Path = "/api/v1/otlp/v1/metrics"

// Handler serves OTLP export requests.
type Handler struct {
	in         *ingest.Handler
	seed       maphash.Seed
	schema     *jsonMessage
	config     atomic.Pointer[configuration]
	workspaces budget.Pool[workspace]
	exports    exportTable
}

// New returns a Handler that stores through in. The given resource attributes become labels of all
// series of their resource; the others become labels of target_info.
func New(in *ingest.Handler, attributes []string) *Handler {
	h := &Handler{in: in, seed: maphash.MakeSeed(), schema: newRequestSchema()}
	h.workspaces.New = newWorkspace
	c := config.DefaultOTLPConfig
	c.PromoteResourceAttributes = attributes
	h.Configure(c)
	return h
}

// Configure replaces the settings of the translation, including the attributes given to New, for all
// later requests. c is the otlp section of a Prometheus configuration, and must be valid.
func (h *Handler) Configure(c config.OTLPConfig) {
	h.ConfigureWithIdentity(c, func(context.Context) (bool, error) { return false, nil })
}

// ConfigureWithIdentity is like Configure, but a request also promotes the attributes that identify its resources if
// identify returns true. identify is called concurrently, once per request. If it fails, the sender must retry.
func (h *Handler) ConfigureWithIdentity(c config.OTLPConfig, identify func(context.Context) (bool, error)) {
	h.config.Store(&configuration{plain: newSettings(c, false), identifying: newSettings(c, true), identify: identify})
}

// serveExport handles an export request. The status is 200 if any data point was stored,
// with partial_success if others were rejected, and 400 if all were rejected.
func (h *Handler) serveExport(ctx *fasthttp.RequestCtx) {
	var res result
	h.in.Receive(ctx, func(r *ingest.Request, body []byte) (err error) {
		if res, err = h.store(r, otlphttp.ContentType(ctx), body, 0); err == nil && res.reason != nil && res.rejected == res.points {
			return fmt.Errorf("%w: %s", ingest.ErrMalformed, res.message())
		}
		return retryable(err)
	})
	if ctx.Response.StatusCode() == fasthttp.StatusNoContent {
		otlphttp.Success(ctx, res.rejected+res.overwritten, res.message())
	}
}

// retryable gives every error that the request has not caused the status 503. OTLP senders discard
// their data after a 500.
func retryable(err error) error {
	if err == nil || errors.Is(err, ingest.ErrMalformed) || errors.Is(err, ingest.ErrTooLarge) || errors.Is(err, ingest.ErrUnsupported) {
		return err
	}
	return temporaryError{err}
}

// Store stores an uncompressed export request that did not arrive over HTTP. contentType is
// application/x-protobuf or application/json. Data points without a timestamp get defaultTS, in
// milliseconds, or are rejected if it is not positive. If anything is rejected, the rest is stored and
// the error wraps ingest.ErrMalformed. A request without data points is an error too.
func (h *Handler) Store(r *ingest.Request, contentType string, body []byte, defaultTS int64) error {
	res, err := h.store(r, contentType, body, defaultTS)
	if err == nil && (res.reason != nil || res.points == 0) {
		return fmt.Errorf("%w: %s", ingest.ErrMalformed, cmp.Or(res.message(), "there are no data points; expected an OTLP metrics request"))
	}
	return err
}
