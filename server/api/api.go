package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/admission"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/server/tracing"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Prefix is the path below which an API answers.
const Prefix = "/api/v1/"

// API answers the read endpoints. It is safe for concurrent use.
type API struct {
	r      model.Reader
	q      *query.Engine
	opts   *Options
	router *Router
	base   context.Context
	stop   context.CancelCauseFunc

	openAPIOnce func() ([]byte, error) // generating the document allocates many times its size

	deletes deleteShares

	encoders sync.Pool // *encoder
	packers  sync.Pool // *gzip.Writer: a new one clears more memory than most answers take
}

// New returns an API over r and q. The options are completed in place; options
// that Validate refuses are the caller's to check.
func New(r model.Reader, q *query.Engine, opts *Options) *API {
	a := &API{r: query.Scoped(r), q: q, opts: opts.EnsureDefaults(), router: NewRouter()}
	a.base, a.stop = context.WithCancelCause(context.Background())
	a.openAPIOnce = sync.OnceValues(a.openAPIText)
	return a
}

// Close ends the queries that run, with model.ErrClosed, and those to come. It
// may be called more than once.
func (a *API) Close() error {
	a.stop(model.ErrClosed)
	return nil
}

// Handle serves the request and returns true if the route table assigns it to ServiceAPI.
func (a *API) Handle(rc *fasthttp.RequestCtx) bool {
	method := string(rc.Method())
	rt := a.router.Find(method, string(rc.Path()))
	switch {
	case rt == nil || rt.handler == nil:
		return false
	case rc.IsOptions():
		rc.SetStatusCode(fasthttp.StatusNoContent)
	case !slices.Contains(rt.Methods, method):
		allow := append([]string{fasthttp.MethodOptions}, rt.Methods...)
		slices.Sort(allow)
		NotAllowed(rc, strings.Join(allow, ", "))
	case !rc.IsGet() && rt.spec.body == "" && !isForm(rc):
		httpjson.Error(rc, fasthttp.StatusUnsupportedMediaType, "bad_data",
			fmt.Sprintf("parameters must be sent in the URL or as a form, not as %.100q", rc.Request.Header.ContentType()))
	default:
		a.serve(rc, &form{rc: rc, rawBody: rt.HasRawBody()}, rt)
	}
	return true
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
	return quota.Context(tracing.Context(admission.Of(rc).Context(ctx), rc), rc)
}

func (a *API) serve(rc *fasthttp.RequestCtx, f *form, rt *Route) {
	ctx, cancel := context.WithCancelCause(Context(a.base, rc))
	unwatch := Watch(rc.Conn(), a.opts.WatchInterval, func() { cancel(context.Canceled) })
	defer cancel(nil)
	defer unwatch()
	var ans *answer
	var err error
	if rt.spec.strict {
		names, _ := rt.spec.parameters()
		err = f.known(names)
	}
	if err == nil && rt.spec.reads {
		ctx, err = a.sync(ctx, f, &rt.spec)
	}
	if err == nil {
		ans, err = rt.handler(a, ctx, f)
	}
	defer ans.close()
	if err == nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if a.opts.Age != nil && len(rc.Response.Header.Peek(headerStaleness)) > 0 {
		tellAge(rc, a.opts.Age(ctx))
	}
	if ans != nil {
		ans.warnings = append(ans.warnings, a.opts.Warnings(ctx)...)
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
	defer a.stopPacking(rc, e) // of an answer that was not sent
	if err == nil {
		if ans.kind == "" {
			a.packsAhead(rc, e)
		}
		err = e.answer(ans)
	}
	if err != nil {
		a.stopPacking(rc, e)
		a.respondError(rc, e, a.fault(ctx, err), rt.spec.textErrors)
		return
	}
	if ans.packed != "" {
		rc.Response.Header.SetContentEncoding(ans.packed)
	}
	rc.SetContentType(cmp.Or(ans.kind, "application/json"))
	a.body(rc, e)
	cacheResponse(rc, ans)
}
