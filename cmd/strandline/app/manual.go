package app

import (
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/cmd/strandline/manual"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/httpjson"
)

// manualAPI serves all pages of the manual to the web UI.
type manualAPI struct{}

type manualPage struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// Handle implements server.API.
func (manualAPI) Handle(ctx *fasthttp.RequestCtx) bool {
	if string(ctx.Path()) != "/api/v1/manual" {
		return false
	}
	if !ctx.IsGet() && !ctx.IsHead() {
		api.NotAllowed(ctx, "GET, HEAD")
		return true
	}
	var all []manualPage
	for _, name := range manual.Names() {
		text, _ := manual.Page(name) // listed pages exist
		all = append(all, manualPage{name, string(text)})
	}
	httpjson.Write(ctx, fasthttp.StatusOK, map[string]any{"status": "success", "data": all})
	return true
}
