package web

import (
	"regexp"
	"strings"

	"github.com/valyala/fasthttp"
)

// grafanaLink matches /d/UID and /d/UID/SLUG.
var grafanaLink = regexp.MustCompile(`^/d/([\w.-]+)(?:/([^/]*)/?)?$`)

// IsGrafanaLink reports whether path has the form of a link to a dashboard in Grafana. Page.Handle
// redirects it to the dashboard whose ID is that UID.
func IsGrafanaLink(path string) bool { return grafanaLink.MatchString(path) }

// redirectGrafanaLink redirects a link to a Grafana dashboard with all of its parameters, and reports
// whether it did.
func redirectGrafanaLink(ctx *fasthttp.RequestCtx) bool {
	m := grafanaLink.FindStringSubmatch(string(ctx.Path()))
	if m == nil {
		return false
	}
	id := m[1]
	if strings.ContainsAny(id[:1], "-_") && m[2] != "" { // not a valid ID, so the importer has used the title
		id = m[2]
	}
	args := ctx.QueryArgs()
	args.Set("id", id)
	// The location is relative, because a reverse proxy may serve the UI under a path prefix.
	ctx.Response.Header.Set("Location", strings.Repeat("../", strings.Count(m[0], "/")-1)+"dashboards?"+args.String())
	ctx.SetStatusCode(fasthttp.StatusFound)
	return true
}
