package app

import (
	"context"
	_ "embed"
	"sync"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/cmd/strandline/internal/manualindex"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/cmd/strandline/manual"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
)

//go:embed openapi.yaml
var manualDefinitions string

// manualFeature serves the pages of the manual to the web UI, and searches them.
type manualFeature struct{ wiring.FeatureDefaults }

type manualPage struct {
	Name  string `json:"name"`
	Text  string `json:"text"`
	Group string `json:"group"`
}

// Routes implements server.Feature.
func (manualFeature) Routes() []api.Route {
	index := sync.OnceValue(manualindex.NewIndex) // most servers are never searched
	return api.Declare(api.SectionUI, manualDefinitions, []api.Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/manual", AllowHEAD: true,
			Summary: "Get the pages of the manual",
			Role:    auth.Read, Scoped: true, Admission: api.QueuedSeparately,
			Response: api.Schema{Name: "ManualPages", Value: []manualPage{}},
			Handler:  serveManual,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/manual/search",
			Summary: "Search the text of the manual",
			Role:    auth.Read, Scoped: true, Admission: api.QueuedSeparately,
			Params:   "words!",
			Response: api.Schema{Name: "ManualHits", Value: []manualindex.Hit{}},
			Data: func(_ context.Context, p api.Params) (any, error) {
				return index().Search(p.Get("words")), nil
			},
		},
	})
}

func serveManual(rc *fasthttp.RequestCtx) {
	var all []manualPage
	for _, group := range manualindex.Groups() {
		for _, name := range group.Pages {
			text, _ := manual.Page(name) // listed pages exist
			all = append(all, manualPage{Name: name, Text: string(text), Group: group.Title})
		}
	}
	httpjson.Write(rc, fasthttp.StatusOK, map[string]any{"status": "success", "data": all})
}
