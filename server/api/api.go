package api

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/admission"
	"github.com/strandline-db/strandline/server/internal/reqtrace"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/socket"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Prefix is the path below which an API answers.
const Prefix = "/api/v1/"

// RulerPrefix starts the paths of Mimir's ruler API.
const RulerPrefix = "/config/v1/rules"

// HeaderPrometheusPrefix marks a request from whose path the server has removed /prometheus. A client cannot
// send it, because the name has a colon.
const HeaderPrometheusPrefix = ":prometheus"

// API answers the read endpoints. It is safe for concurrent use.
type API struct {
	r    model.Reader
	q    *query.Engine
	opts *Options
	base context.Context
	stop context.CancelCauseFunc

	openAPIOnce func() ([]byte, error) // generating the document allocates many times its size

	deletes deleteShares
	watcher *socket.Watcher

	encoders    budget.Pool[encoder]
	compressors budget.Pool[compressor] // a new one clears more memory than most responses use
}

// New returns an API over r and q. The options are completed in place; options
// that Validate refuses are the caller's to check.
func New(r model.Reader, q *query.Engine, opts *Options) *API {
	a := &API{r: query.Scoped(r), q: q, opts: opts.EnsureDefaults()}
	a.base, a.stop = context.WithCancelCause(context.Background())
	a.watcher = socket.NewWatcher(a.opts.WatchInterval)
	a.openAPIOnce = sync.OnceValues(a.openAPIText)
	return a
}

// Close ends the queries that run, with model.ErrClosed, and those to come. It
// may be called more than once.
func (a *API) Close() error {
	a.stop(model.ErrClosed)
	return nil
}

// Respond serves a request with the Data handler of a route, which may belong to another feature.
func (a *API) Respond(rc *fasthttp.RequestCtx, r *Route) {
	if !rc.IsGet() && !r.HasRawBody() && !isForm(rc) {
		httpjson.Error(rc, fasthttp.StatusUnsupportedMediaType, "bad_data",
			fmt.Sprintf("parameters must be sent in the URL or as a form, not as %.100q", rc.Request.Header.ContentType()))
		return
	}
	a.serve(rc, r)
}

// answered adapts a handler of this package, which controls the encoding of its response.
func answered(h func(context.Context, *form) (*answer, error)) routing.DataHandler {
	return func(ctx context.Context, p Params) (any, error) { return h(ctx, newForm(p)) }
}

// answerOf converts the data that a routing.DataHandler returns.
func answerOf(data any) *answer {
	switch data := data.(type) {
	case nil:
		return nil
	case *answer:
		return data
	case Result:
		ans := reflected(data.Data)
		ans.warnings = data.Warnings
		return ans
	}
	return reflected(data)
}

// isForm reports whether the parameters of a POST or PUT are understood: there is no body, or it is a form.
func isForm(rc *fasthttp.RequestCtx) bool {
	kind, _, _ := strings.Cut(string(rc.Request.Header.ContentType()), ";")
	switch strings.ToLower(strings.TrimSpace(kind)) {
	case "application/x-www-form-urlencoded", "multipart/form-data":
		return true
	}
	return len(rc.Request.Body()) == 0
}

// Context returns a context with a request's ID, its trace, its read in the budget and the limits of
// its client. It is canceled when that read is canceled or has ended.
func Context(ctx context.Context, rc *fasthttp.RequestCtx) context.Context {
	return withRequestValues(admission.Of(rc).Context(ctx), rc)
}

func withRequestValues(ctx context.Context, rc *fasthttp.RequestCtx) context.Context {
	return quota.Context(reqtrace.Context(ctx, rc), rc)
}

func (a *API) serve(rc *fasthttp.RequestCtx, rt *Route) {
	params := Params{Request: rc, RawBody: rt.HasRawBody()}
	ctx, cancel := admission.Of(rc).WithCancel(a.base)
	ctx = withRequestValues(ctx, rc)
	unwatch := a.watcher.Watch(rc.Conn(), func() { cancel(context.Canceled) })
	defer cancel(nil)
	defer unwatch()
	var ans *answer
	var err error
	if rt.Strict {
		names, _ := rt.Parameters()
		err = params.CheckKnown(names)
	}
	if err == nil && rt.ReadsData {
		ctx, err = a.sync(ctx, newForm(params), rt)
	}
	if err == nil {
		var data any
		data, err = rt.Data(ctx, params)
		ans = answerOf(data)
	}
	defer ans.close()
	if err == nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if len(rc.Response.Header.Peek(headerStaleness)) > 0 {
		tellAge(rc, a.opts.Node.Age(ctx))
	}
	if ans != nil {
		ans.warnings = append(ans.warnings, a.opts.Node.Warnings(ctx)...)
	}
	if err == nil && ans == nil {
		rc.SetStatusCode(fasthttp.StatusNoContent)
		return
	}
	if err == nil && ans.data == nil { // the handler has set what is to be sent
		rc.SetContentType(ans.kind)
		return
	}
	if err == nil && sendCached(rc, ans) {
		return
	}
	if err == nil && ans.streams(ctx, rc) {
		if err = a.streamAnswer(ctx, rc, ans); err == nil {
			return
		}
	}
	e := a.newEncoder(budget.Of(ctx))
	defer a.free(e)
	if err == nil {
		if ans.kind == "" {
			a.compressWhileEncoding(rc, e)
		}
		err = e.answer(ans)
	}
	if err != nil {
		a.stopCompressing(e)
		a.respondError(rc, e, a.fault(ctx, err), rt.TextErrors)
		return
	}
	if ans.packed != "" {
		rc.Response.Header.SetContentEncoding(ans.packed)
	}
	rc.SetContentType(cmp.Or(ans.kind, "application/json"))
	a.body(rc, e)
	cacheResponse(rc, ans)
}
