package metaowner

import (
	"context"
	"slices"
)

// Client is a writer or reader of metadata. The zero value is the operator, who writes shared entries and reads all.
type Client struct {
	Team    string
	Tenants []string // at most one for a write; must not be modified
}

// Owner returns the owner of the entries that the client writes.
func (c Client) Owner() Owner {
	if len(c.Tenants) == 0 {
		return Owner{Team: c.Team}
	}
	return Owner{Team: c.Team, Tenant: c.Tenants[0]}
}

// CanRead reports whether the client can read the entries of an owner.
func (c Client) CanRead(o Owner) bool {
	namesTenant := slices.Contains(c.Tenants, o.Tenant)
	includesTenant := namesTenant || len(c.Tenants) == 0

	switch {
	case o.IsShared():
		return true
	case c.Team == "":
		return includesTenant
	case c.Team == o.Team:
		return includesTenant || o.Tenant == ""
	}

	// The entries that a tenant writes without a team are shared by its teams.
	return o.Team == "" && namesTenant
}

// Rank orders the owners that the client can read, and is at least 1. The client's own team precedes the shared entries,
// which precede other teams. Within each of these, the same applies to tenants.
func (c Client) Rank(o Owner) int {
	return 1 + 3*closeness(o.Team, o.Team == c.Team) + closeness(o.Tenant, slices.Contains(c.Tenants, o.Tenant))
}

// closeness ranks a team or a tenant from 0 to 2.
func closeness(name string, isOwn bool) int {
	switch {
	case name == "":
		return 1
	case isOwn:
		return 2
	}
	return 0
}

// Key is the context key of a Client. A server sets it as a user value of a fasthttp.RequestCtx.
type Key struct{}

// With returns a context with a client.
func With(ctx context.Context, c Client) context.Context {
	if c.Owner().IsShared() {
		return ctx
	}
	return context.WithValue(ctx, Key{}, c)
}

// Of returns the client of a context, or the operator.
func Of(ctx context.Context) Client {
	c, _ := ctx.Value(Key{}).(Client)
	return c
}
