package dash

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/cache"
	"github.com/strandline-db/strandline/server/internal/reqtrace"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/selector"
	"github.com/strandline-db/strandline/server/internal/socket"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Paths of the two endpoints.
const (
	PathRealtime   = "/api/v1/metrics/realtime"
	PathHistorical = "/api/v1/metrics/historical"
)

// reductions are the ways to fold several series into one value.
const reductions = "sum, avg, min, max"

// Dash answers the dashboard endpoints. It is safe for concurrent use.
type Dash struct {
	r     model.Reader
	q     *query.Engine
	o     *Options
	cache *cache.Cache
	start time.Time
}

// New returns a Dash over r and q. The options are completed in place.
func New(r model.Reader, q *query.Engine, o *Options) (*Dash, error) {
	o = o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	co := &cache.Options{Name: "dashboard", Life: o.CacheLife, MaxBytes: o.CacheBytes, Registerer: o.Registerer, Clock: o.Clock}
	if co.EnsureDefaults(); o.Budget != nil { // its queue is fair, unlike that of the cache
		co.MaxRunning = co.MaxFlights
	}
	c, err := cache.New(co)
	if err != nil {
		return nil, err
	}
	return &Dash{r: query.Metered(query.Scoped(r)), q: q, o: o, cache: c, start: o.Clock.Now()}, nil
}

// CacheBytes returns the current size of the response cache.
func (d *Dash) CacheBytes() int64 { return d.cache.Bytes() }

// LimitCacheBytes sets the size of the response cache to at most Options.CacheBytes.
func (d *Dash) LimitCacheBytes(bytes int64) { d.cache.LimitBytes(bytes) }

// Close ends the computations that run, with model.ErrClosed, and those to come. It
// may be called more than once.
func (d *Dash) Close() error { return d.cache.Close() }

// request is a parsed request: the cache key of its response, and the function that writes the response. That omits the end of
// the response, which has the warnings.
type request struct {
	key     []byte
	isCSV   bool
	compute func(ctx context.Context, e *encoder) (warnings []string, err error)
}

// handler returns the handler of a route. params lists its parameters as routing.Route.Params does, and parse reads them.
func (d *Dash) handler(params string, parse func(*fasthttp.Args) (*request, error)) fasthttp.RequestHandler {
	known, _ := (&routing.Route{Params: params}).Parameters()
	return func(rc *fasthttp.RequestCtx) {
		err := routing.Params{Request: rc}.CheckKnown(known)
		if err == nil {
			err = d.serve(rc, parse)
		}
		if err == nil {
			return
		}
		if query.KindOf(err) == query.Internal {
			d.o.Logger.ErrorContext(rc, "request failed", "path", string(rc.Path()), "err", err)
		}
		api.Fail(rc, err)
	}
}

func (d *Dash) serve(rc *fasthttp.RequestCtx, parse func(*fasthttp.Args) (*request, error)) error {
	req, err := parse(rc.QueryArgs())
	if err != nil {
		return err
	}
	req.key = binary.AppendVarint(req.key, quota.Allowance(rc).Samples) // nobody fails by another's limit
	req.key = append(newKey(scope.Of(rc).String()), req.key...)
	synced, asked, err := d.fresh(rc)
	if err != nil {
		return err
	}
	body, hit := []byte(nil), false
	if !asked {
		body, hit = d.cache.Hit(req.key)
	}
	if !hit {
		if body, err = d.compute(rc, synced, req, asked); err != nil {
			return err
		}
	}

	rc.Response.Header.Set("Cache-Control", "no-store")
	if req.isCSV {
		respondWithCSV(rc, body)
		return nil
	}
	rc.SetContentType("application/json")
	rc.Response.SetBodyRaw(body)
	return nil
}

// fresh waits as long as a computation may take. The context does not have the request's read, because
// a computation that other requests share can outlive it.
func (d *Dash) fresh(rc *fasthttp.RequestCtx) (synced context.Context, asked bool, err error) {
	ctx, cancel := context.WithTimeout(quota.Context(reqtrace.Context(context.Background(), rc), rc), d.o.Timeout)
	defer cancel()
	return d.o.Fresh(ctx, rc)
}

// readContext ends as one context does and has the values of another, by which the reader
// knows how fresh the data must be.
type readContext struct {
	context.Context
	synced context.Context
}

// Value implements context.Context.
func (c readContext) Value(key any) any {
	if v := c.synced.Value(key); v != nil {
		return v
	}
	return c.Context.Value(key)
}

// compute makes the answer, or waits for one that is being made. It ends when the
// client leaves and nobody else waits.
func (d *Dash) compute(rc *fasthttp.RequestCtx, synced context.Context, req *request, alone bool) ([]byte, error) {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	defer socket.Watch(rc.Conn(), d.o.WatchInterval, func() { cancel(context.Canceled) })()
	owner := budget.Request{Client: quota.Client(rc), What: string(rc.Path())}
	make := func(ctx context.Context) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, d.o.Timeout)
		defer cancel()
		ctx, read, err := d.o.Budget.Admit(readContext{ctx, context.WithoutCancel(synced)}, owner)
		if err != nil {
			return nil, err
		}
		defer read.Close()
		e := &encoder{max: d.o.MaxResponseBytes, memory: budget.Meter{Read: read}}
		warnings, err := req.compute(ctx, e)
		if err != nil {
			return nil, err
		}

		slices.Sort(warnings)
		warnings = append(slices.Compact(warnings), d.o.Node.Warnings(synced)...)
		if req.isCSV {
			err = e.finishCSV(warnings)
		} else {
			err = e.finish(warnings)
		}
		return e.buf, err
	}
	if alone {
		return d.cache.Bypass(ctx, make)
	}
	return d.cache.Get(ctx, req.key, make)
}

// selector reads a metric's name, or a selector in its place.
func (d *Dash) selector(param, s string) (*parser.VectorSelector, error) {
	vs, err := selector.Parse(d.q.Parser(), s)
	if err != nil {
		return nil, api.BadParam(param, fmt.Errorf("%w; use /api/v1/query to evaluate expressions", err))
	}
	return vs, nil
}

// oneOf reads a parameter that has a few values, the first of which is the default.
func oneOf(args *fasthttp.Args, name, list string) (string, error) {
	v := string(args.Peek(name))
	values := strings.Split(list, ", ")
	if v == "" {
		return values[0], nil
	}
	if !slices.Contains(values, v) {
		return "", api.BadParam(name, fmt.Errorf("%q is not one of %s", v, list))
	}
	return v, nil
}

// newKey returns a key that no other parts give: each is preceded by its length.
func newKey(parts ...string) []byte {
	var key []byte
	for _, p := range parts {
		key = binary.AppendUvarint(key, uint64(len(p)))
		key = append(key, p...)
	}
	return key
}
