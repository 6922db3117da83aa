package rules

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/reqtrace"
	"github.com/strandline-db/strandline/server/rules/internal/arrival"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// The paths of callReports.
const (
	pathRules  = "/rules/rules"  // the query is that of /api/v1/rules
	pathAlerts = "/rules/alerts" // the query is that of /api/v1/alerts
)

// The calls between nodes.
var (
	// callState returns Manager.releasedState for the key of a group.
	callState = httpjson.Call[string, *groupState]{Path: "/rules/state", Compressed: true}
	// callNext returns Manager.localNextSlot for the key of a group.
	callNext = httpjson.Call[string, time.Time]{Path: "/rules/next", Compressed: true}
	// callAvailable returns how long the storage has been available to a node.
	callAvailable = httpjson.Call[httpjson.NoQuery, time.Duration]{Path: "/rules/available", Compressed: true}
	// callArrivals returns when a node has stored the input of each group.
	callArrivals = httpjson.Call[arrival.Cursors, arrival.Report]{Path: "/rules/arrivals", Compressed: true}

	// These forward the query string of a client to the leader, and return the body of its response.
	callListRules  = httpjson.Call[string, []byte]{Path: "/api/v1/rules"}
	callListAlerts = httpjson.Call[string, []byte]{Path: "/api/v1/alerts"}
)

// callReports returns the call for the groups that run on a node, with either their rules or their alerts.
func callReports(path string) httpjson.Call[string, []groupReport] {
	return httpjson.Call[string, []groupReport]{Path: path, Compressed: true}
}

// Calls returns the handlers for the calls of other nodes.
func (a *API) Calls() []httpjson.CallHandler {
	return []httpjson.CallHandler{
		callState.Handle(func(_ context.Context, key string) (*groupState, error) {
			return a.m.releasedState(key), nil
		}),
		callNext.Handle(func(_ context.Context, key string) (time.Time, error) {
			return a.m.localNextSlot(key), nil
		}),
		callAvailable.Handle(func(context.Context, httpjson.NoQuery) (time.Duration, error) {
			return a.m.o.Outages.log().AvailableFor(), nil
		}),
		callArrivals.Handle(func(_ context.Context, known arrival.Cursors) (arrival.Report, error) {
			if a.m.o.Arrivals == nil {
				return arrival.Report{}, nil
			}
			return a.m.o.Arrivals.tracker.Report(known), nil
		}),
		a.handleReports(pathRules),
		a.handleReports(pathAlerts),
		handleForwarded(callListRules, a.listRules),
		handleForwarded(callListAlerts, a.listAlerts),
	}
}

func (a *API) handleReports(path string) httpjson.CallHandler {
	return callReports(path).Handle(func(_ context.Context, query string) ([]groupReport, error) {
		var args fasthttp.Args
		args.Parse(query)
		f, err := a.filterOf(&args)
		if err != nil {
			return nil, &httpjson.StatusError{Status: fasthttp.StatusBadRequest, Body: err.Error()}
		}
		return slices.DeleteFunc(a.localReports(path, &f), func(r groupReport) bool { return !r.running }), nil
	}).Shared()
}

// forward responds to an authorized request with the response of the leader. It returns false if this node must
// respond with the state that it can collect itself: it is the leader, the leader is unreachable, or the request has a
// scope, which the leader would not receive.
func (a *API) forward(rc *fasthttp.RequestCtx, call httpjson.Call[string, []byte]) bool {
	node := a.m.o.Node
	if node.LeadsMetadata() || scope.Of(rc) != nil {
		return false
	}
	query := string(rc.URI().QueryString())
	body, err := httpjson.Share(&a.forwarded, call.Path+"?"+query, func() ([]byte, error) {
		return call.OnLeader(reqtrace.Context(context.Background(), rc), node, query)
	})
	if rejected, ok := errors.AsType[*httpjson.StatusError](err); ok {
		rc.SetStatusCode(rejected.Status)
		body = []byte(rejected.Body)
	} else if err != nil {
		a.m.o.Logger.WarnContext(rc, "cannot reach the node that evaluates the rules", "path", call.Path, "err", err)
		return false
	}
	rc.SetContentType("application/json")
	rc.Response.SetBodyRaw(body)
	return true
}

// handleForwarded is the leader's side of forward.
func handleForwarded(call httpjson.Call[string, []byte], list fasthttp.RequestHandler) httpjson.CallHandler {
	return call.Handle(func(ctx context.Context, query string) ([]byte, error) {
		var req fasthttp.Request
		req.SetRequestURI(call.Path + "?" + query)
		var rc fasthttp.RequestCtx
		rc.Init(&req, nil, nil)
		rc.SetUserValue(model.RequestKey{}, model.RequestOf(ctx))
		list(&rc)
		if status := rc.Response.StatusCode(); status != fasthttp.StatusOK {
			return nil, &httpjson.StatusError{Status: status, Body: string(rc.Response.Body())}
		}
		return rc.Response.Body(), nil
	})
}
