package app

import (
	"context"
	"log/slog"

	"github.com/valyala/fasthttp"
	"golang.org/x/sync/singleflight"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/tracing"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// rulesProxy forwards requests for the state of rules and alerts to the leader of the metadata group,
// which collects it from the nodes that evaluate rules. The forwarding node authorizes the request. If the
// leader is unreachable, this node responds with the state that it can collect itself. It also does so for a
// request with a scope, which the leader would not receive.
type rulesProxy struct {
	node     *cluster.Node
	api      *rules.API
	log      *slog.Logger
	requests singleflight.Group // equal concurrent requests share one response from the leader
}

// isForwarded reports whether requests for path go to the leader.
func isForwarded(path string) bool { return path == "/api/v1/rules" || path == "/api/v1/alerts" }

// Handle implements server.API.
func (a *rulesProxy) Handle(rc *fasthttp.RequestCtx) bool {
	if !rc.IsGet() || !isForwarded(string(rc.Path())) || a.node.LeadsMetadata() || scope.Of(rc) != nil {
		return a.api.Handle(rc)
	}
	type response struct {
		status int
		body   []byte
	}
	path, query := string(rc.Path()), string(rc.URI().QueryString())
	res, err, _ := a.requests.Do(path+"?"+query, func() (any, error) {
		status, body, err := a.node.AskMetadataLeader(tracing.Context(context.Background(), rc), path, query)
		return response{status, body}, err
	})
	if err != nil {
		a.log.WarnContext(rc, "cannot reach the node that evaluates the rules", "path", path, "err", err)
		return a.api.Handle(rc)
	}
	rc.SetStatusCode(res.(response).status)
	rc.SetContentType("application/json")
	rc.Response.SetBodyRaw(res.(response).body)
	return true
}

// serveForwarded is the leader's side of Handle. The path must be one that isForwarded.
func (a *rulesProxy) serveForwarded(ctx context.Context, path, query string) (int, []byte) {
	var req fasthttp.Request
	req.SetRequestURI(path + "?" + query)
	var rc fasthttp.RequestCtx
	rc.Init(&req, nil, nil)
	rc.SetUserValue(model.RequestKey{}, model.RequestOf(ctx))
	a.api.Handle(&rc)
	return rc.Response.StatusCode(), rc.Response.Body()
}
