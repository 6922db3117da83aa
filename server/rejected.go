package server

import (
	"encoding/json"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
)

// logRejectedWrite logs a write that failed before it reached an ingestion handler, for example because
// of its size, a quota or a wrong path. Only those errors are in the Prometheus envelope. The handlers
// log their own.
func (s *Server) logRejectedWrite(ctx *fasthttp.RequestCtx, r route) {
	isWrite := r.role == auth.Write || r.name == routeOther && (ctx.IsPost() || ctx.IsPut())
	if !isWrite || ctx.Response.StatusCode() < fasthttp.StatusBadRequest {
		return
	}
	var envelope struct{ ErrorType, Error string }
	if json.Unmarshal(ctx.Response.Body(), &envelope) == nil && envelope.ErrorType != "" {
		s.rejectedWrites.Log(ctx, ctx.Response.StatusCode(), envelope.Error)
	}
}
