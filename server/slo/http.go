package slo

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/cache"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/clock"
)

// Path of the endpoint.
const Path = "/api/v1/slo"

// life is how long an answer is given again.
const life = time.Second

// notesLife is how long the annotations and the history of an SLO are reused.
const notesLife = 5 * time.Minute

// Options configure an API. Nil and zero values mean the defaults named here.
type Options struct {
	Timeout    time.Duration         // of an answer; default 2m
	Registerer prometheus.Registerer // nil: no metrics
	Clock      clock.Clock           // nil: the machine's
	// Catalog has the stored SLOs, and must have been created with Kind. If it is nil, none can be stored.
	Catalog *rules.Catalog
	// Storage reports which data is downsampled. If it is nil, none is.
	Storage interface {
		// DownsampledBefore returns the time in milliseconds before which data may be downsampled, or
		// math.MinInt64.
		DownsampledBefore() int64
	}
}

// API answers /api/v1/slo.
type API struct {
	q          *query.Engine
	o          Options
	cache      *cache.Cache
	notes      *cache.Cache // by expression
	histories  *historyCache
	objectives atomic.Pointer[[]Objective]
}

// NewAPI returns an API without objectives; see Set.
func NewAPI(q *query.Engine, o *Options) (*API, error) {
	a := &API{q: q}
	if o != nil {
		a.o = *o
	}
	if a.o.Timeout == 0 {
		a.o.Timeout = 2 * time.Minute
	}
	if a.o.Clock == nil {
		a.o.Clock = clock.Real{}
	}
	a.Set(nil)
	var err error
	if a.notes, err = cache.New(&cache.Options{Name: "slo_notes", Life: notesLife, Clock: a.o.Clock}); err != nil {
		return nil, err
	}
	if a.histories, err = newHistoryCache(a.o.Clock); err != nil {
		return nil, err
	}
	a.cache, err = cache.New(&cache.Options{Name: "slo", Life: life, Registerer: a.o.Registerer, Clock: a.o.Clock})
	return a, err
}

// Set replaces the objectives, which must be valid and are the API's from now on.
func (a *API) Set(objectives []Objective) { a.objectives.Store(&objectives) }

// Close ends what is being computed. It may be called more than once.
func (a *API) Close() error {
	return errors.Join(a.cache.Close(), a.notes.Close(), a.histories.close())
}

func (a *API) serveList(rc *fasthttp.RequestCtx) {
	body, err := a.list(rc)
	if err != nil {
		api.Fail(rc, err)
		return
	}
	rc.SetContentType("application/json")
	rc.Response.SetBodyRaw(body)
}

type statusList struct {
	Objectives []Status  `json:"objectives"`
	Time       time.Time `json:"time"`
}

// list returns the response with the SLOs that a request can see. It computes no others, and shares the work with
// the requests that see the same.
func (a *API) list(rc *fasthttp.RequestCtx) ([]byte, error) {
	entries := a.visibleEntries(rc)
	key := []byte(rules.ViewerKey(rc))
	for _, e := range entries {
		if e.document != nil { // so that a client sees its own change
			key = fmt.Appendf(key, ",%s", e.document.Version)
		}
	}
	viewer := scope.Inherit(context.Background(), rc) // The shared computation can outlive the request.
	name := client
	if scope.Of(viewer) != nil {
		name += ": " + cmp.Or(auth.Of(rc).Team, quota.Client(rc))
	}
	return a.cache.Get(context.Background(), key, func(ctx context.Context) ([]byte, error) {
		return a.encodeStatuses(context.WithValue(ctx, clientKey{}, name), viewer, entries)
	})
}

// encodeStatuses computes the state of SLOs at one moment. viewer has the scope of the client.
func (a *API) encodeStatuses(ctx, viewer context.Context, entries []entry) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, a.o.Timeout)
	defer cancel()
	now := a.o.Clock.Now()
	list := make([]Status, 0, len(entries))
	if len(entries) > 0 {
		recorded, err := recordedRatios(scope.Inherit(ctx, viewer), a.q, now)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			list = append(list, a.statusOf(ctx, e, recorded, now))
		}
		a.setHistories(ctx, list, entries, now)
	}
	return json.Marshal(map[string]any{"status": "success", "data": statusList{list, now.UTC()}})
}

// client is the name of the API in the budget of reads. Each team has its own, which clientKey stores in a context.
const client = "slo"

type clientKey struct{}

func queryOptions(ctx context.Context) query.QueryOptions {
	name, _ := ctx.Value(clientKey{}).(string)
	return query.QueryOptions{Client: cmp.Or(name, client)}
}
