package document

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Client is the team and the tenant for which a request acts.
type Client struct {
	Team, Tenant string
	// CanOwn is false for a request that has a scope but no team. It cannot change documents.
	CanOwn bool
	// IsAdmin means that the request can act for any team.
	IsAdmin bool
}

// ClientOf returns the client of a request with the parameters in args. An admin can select any team with the parameter team,
// and the parameter tenant selects the existing documents of a tenant.
func ClientOf(request context.Context, args *fasthttp.Args, tenantLabel string) (Client, error) {
	id := auth.Of(request)
	within := auth.ScopeOf(request)
	c := Client{Team: id.Team, Tenant: within.Fixed().Get(tenantLabel)}

	// Mimir's clients select a tenant with a header, and expect each tenant to have its own namespaces.
	tenantScope := scope.New([]*labels.Matcher{{Type: labels.MatchEqual, Name: tenantLabel, Value: c.Tenant}})
	onlySelectsTenant := id.Scope == nil && c.Tenant != "" && within.String() == tenantScope.String()
	unrestricted := within == nil || onlySelectsTenant
	c.CanOwn = id.Team != "" || unrestricted
	c.IsAdmin = unrestricted && id.Role == auth.Admin

	if args.Has("team") {
		c.Team = string(args.Peek("team"))
	}
	if c.Team != id.Team && !c.IsAdmin {
		return Client{}, versioned.ErrOtherTeam
	}

	selected := string(args.Peek("tenant"))
	if c.Tenant == "" {
		c.Tenant = selected
	} else if selected != "" && selected != c.Tenant {
		return Client{}, ErrOtherTenant
	}
	return c, nil
}
