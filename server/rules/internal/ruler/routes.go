package ruler

import (
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/routing"
)

const pathStoredGroups = "/api/v1/rule_groups"

// action responds to a request for the selected groups, unless it returns an error.
type action func(*Request, *fasthttp.RequestCtx, selection) error

// Routes returns the routes, which the caller must pass to routing.Declare. open is called at the start of each request, and
// fail responds with an error.
func Routes(open func(*fasthttp.RequestCtx) (*Request, error), fail func(*fasthttp.RequestCtx, error)) []routing.Route {
	handler := func(selectGroups groupSelector, serve action) fasthttp.RequestHandler {
		return func(rc *fasthttp.RequestCtx) {
			r, err := open(rc)
			if err == nil {
				err = r.handle(rc, selectGroups, serve)
			}
			if err != nil {
				fail(rc, err)
			}
		}
	}

	return []routing.Route{
		{
			Methods: []string{"GET"}, Path: api.RulerPrefix, AllowTrailingSlash: true,
			Summary: "Get the stored rule groups by namespace, as in Mimir",
			Role:    auth.Read, Scoped: true, Group: "ruler", Admission: routing.QueuedSeparately,
			Params:  "team tenant",
			Content: routing.YAML,
			Handler: handler(selectByPath, (*Request).serveYAML),
		},
		{
			Methods: []string{"GET"}, Path: api.RulerPrefix + "/{namespace}",
			Summary: "Get the rule groups of a namespace. Append /GROUP to get one group, which can be any that /api/v1/rules lists",
			Role:    auth.Read, Scoped: true, Group: "ruler", Admission: routing.QueuedSeparately,
			Params:  "team tenant",
			Content: routing.YAML,
			Handler: handler(selectByPath, (*Request).serveYAML),
		},
		{
			Methods: []string{"POST"}, Path: api.RulerPrefix + "/{namespace}",
			Summary: "Create or replace a rule group",
			Role:    auth.Editor, Scoped: true, Group: "ruler",
			Params: "version team tenant", Body: routing.YAML,
			Status: 202, Response: routing.Schema{Name: "ChangedRuleGroup", Value: changedGroup{}},
			Handler: handler(selectByPath, (*Request).serveSave),
		},
		{
			Methods: []string{"DELETE"}, Path: api.RulerPrefix + "/{namespace}",
			Summary: "Delete the rule groups of a namespace. Append /GROUP to delete one group",
			Role:    auth.Editor, Scoped: true, Group: "ruler",
			Params: "version team tenant",
			Status: 202, Response: routing.Schema{Name: "ChangedRuleGroup", Value: changedGroup{}},
			Handler: handler(selectByPath, (*Request).serveDelete),
		},
		{
			Methods: []string{"POST"}, Path: pathStoredGroups,
			Summary: "Create or replace a rule group, with the namespace as a parameter",
			Role:    auth.Editor, Scoped: true, Group: "ruler",
			Params: "namespace! version team tenant", Body: routing.YAML,
			Status: 202, Response: routing.Schema{Name: "ChangedRuleGroup", Value: changedGroup{}},
			Handler: handler(selectByParams, (*Request).serveSave),
		},
		{
			Methods: []string{"DELETE"}, Path: pathStoredGroups,
			Summary: "Delete a rule group, or all groups of a namespace, with the names as parameters",
			Role:    auth.Editor, Scoped: true, Group: "ruler",
			Params: "namespace! group version team tenant",
			Status: 202, Response: routing.Schema{Name: "ChangedRuleGroup", Value: changedGroup{}},
			Handler: handler(selectByParams, (*Request).serveDelete),
		},
		{
			Methods: []string{"GET"}, Path: pathStoredGroups,
			Summary: "List the stored rule groups with their versions, authors and paused rules",
			Role:    auth.Read, Scoped: true, Group: "ruler", Admission: routing.QueuedSeparately,
			Params:   "team tenant",
			Response: routing.Schema{Name: "StoredRuleGroups", Value: groupList{}},
			Handler:  handler(selectAll, (*Request).serveList),
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/rule_group_versions",
			Summary: "List the earlier versions of a rule group, get one of them, or list deleted groups",
			Role:    auth.Read, Scoped: true, Group: "ruler", Admission: routing.QueuedSeparately,
			Params:   "id version team tenant",
			Response: routing.Schema{Name: "StoredRuleGroupVersions", Value: versionList{}},
			Handler:  handler(selectAll, (*Request).serveVersions),
		},
	}
}

// handle applies an action to the groups that a request selects.
func (r *Request) handle(rc *fasthttp.RequestCtx, selectGroups groupSelector, serve action) error {
	selected, err := selectGroups(rc, r.Groups)
	if err != nil {
		return err
	}
	return serve(r, rc, selected)
}

func versionOf(rc *fasthttp.RequestCtx) string { return string(rc.QueryArgs().Peek("version")) }

// sendJSON responds in the envelope of the Prometheus API.
func sendJSON(rc *fasthttp.RequestCtx, status int, data any, warnings []string) {
	response := map[string]any{"status": "success", "data": data}
	if len(warnings) > 0 {
		response["warnings"] = warnings
	}
	httpjson.Write(rc, status, response)
}

func sendYAML(rc *fasthttp.RequestCtx, body []byte) {
	rc.SetContentType("application/yaml")
	rc.Response.Header.Set("X-Content-Type-Options", "nosniff")
	rc.Response.SwapBody(body)
}
