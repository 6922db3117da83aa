package api

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// Headers of reads that follow writes.
const (
	// headerApplied is in the answer to a write; a read that sends it back sees the write.
	headerApplied = "X-Strandline-Applied"
	// headerStaleness is in the answer to a read at level stale: how many seconds its
	// data may be old.
	headerStaleness = "X-Strandline-Staleness"
)

// Fresh lets handlers outside the API wait until the data is as fresh as the request requires, and
// returns the context for reading it. It also reports whether the response must bypass caches, because
// the request has a freshness requirement or the data may be incomplete.
func (a *API) Fresh(ctx context.Context, rc *fasthttp.RequestCtx) (context.Context, bool, error) {
	w, err := a.freshness(newForm(Params{Request: rc}))
	if err != nil {
		return ctx, false, err
	}
	asked := w.Level != topology.Stale || w.MaxStaleness > 0 || len(w.Applied) > 0 || w.Partial
	ctx, err = a.await(ctx, rc, w)
	return ctx, asked || len(a.opts.Node.Warnings(ctx)) > 0, err
}

// sync waits until the data, or the metadata alone, is as fresh as the request asks for, and
// returns the context to read it with.
func (a *API) sync(ctx context.Context, f *form, r *Route) (context.Context, error) {
	w, err := a.freshness(f)
	if err != nil {
		return ctx, err
	}
	// The metadata of a scope depends on its series.
	w.Metadata = r.MetadataOnly && scope.Of(ctx) == nil
	w.NoWarnings = r.NoWarnings
	return a.await(ctx, f.rc, w)
}

// freshness returns the requirements of a request.
func (a *API) freshness(f *form) (w topology.Freshness, err error) {
	w.Level = a.opts.Consistency
	if name := f.Get("consistency"); name != "" {
		if w.Level, err = topology.ParseLevel(name); err != nil {
			return w, badParam(errors.New("expected stale, leader or linearizable"), "consistency")
		}
	}

	if s := f.Get("max_staleness"); s != "" {
		if w.MaxStaleness, err = parseDuration(s); err == nil && w.MaxStaleness <= 0 {
			err = errors.New("must be positive")
		}
		if err != nil {
			return w, badParam(err, "max_staleness")
		}
	}
	if token := string(f.rc.Request.Header.Peek(headerApplied)); token != "" {
		if w.Applied, err = model.ParseApplied(token); err != nil {
			return w, badParam(err, headerApplied)
		}
	}
	switch s := f.Get("partial"); s {
	case "", "false":
	case "true":
		w.Partial = true
	default:
		return w, badParam(errors.New("expected true or false"), "partial")
	}
	return w, nil
}

func (a *API) await(ctx context.Context, rc *fasthttp.RequestCtx, w topology.Freshness) (context.Context, error) {
	if w.Partial {
		ctx = model.AllowOmissions(ctx)
		if w.NoWarnings {
			ctx = model.RequireObjects(ctx)
		}
	}

	ctx, age, err := a.opts.Node.Sync(ctx, w)
	if err == nil && w.Level == topology.Stale {
		tellAge(rc, age)
	}
	return ctx, err
}

// tellAge says how old the data may be; nothing if that is unknown.
func tellAge(rc *fasthttp.RequestCtx, age time.Duration) {
	if age < 0 {
		rc.Response.Header.Del(headerStaleness)
		return
	}
	rc.Response.Header.Set(headerStaleness, strconv.FormatFloat(age.Seconds(), 'f', 3, 64))
}
