package fair

import (
	"context"
	"strings"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// Party is an owner. The zero value is the operator.
type Party struct {
	// Group is the first level, such as `team shop` or `namespace shop-prod`.
	Group string
	// Tenant is the second level. It can be empty.
	Tenant string
}

// Of returns the party of a team and a tenant, either of which can be empty. Tenants without a team share nothing.
func Of(team, tenant string) Party {
	switch {
	case team != "":
		return Party{Group: "team " + team, Tenant: tenant}
	case tenant != "":
		return Party{Group: "tenant " + tenant}
	}
	return Party{Group: "editors without a team"}
}

// Key encodes a party for model.Reserve and alertmanager.Alert.
func (p Party) Key() string {
	if p.Tenant == "" {
		return p.Group
	}
	return p.Group + "\x00" + p.Tenant
}

// GroupOf returns the Group of the party with a Key.
func GroupOf(key string) string {
	group, _, _ := strings.Cut(key, "\x00")
	return group
}

// Hold begins the read of one evaluation. Only the operator's rules have priority, and each of them is a client. All
// rules of another party are one ordinary client, however they are named.
func (p Party) Hold(ctx context.Context, b *budget.Budget, rule, expr string) (context.Context, *budget.Read) {
	if p == (Party{}) {
		return b.Hold(ctx, budget.Request{Class: budget.Rule, Client: rule, What: expr})
	}
	return b.Hold(ctx, budget.Request{Client: "rules of " + p.Group, What: expr, Periodic: true})
}

// Share returns how much of a resource a tenant can use while the other tenants of its team use others. A single
// tenant can use the whole limit. Each leaves some for the next, and together they use less than twice the limit.
func Share(limit, others int) int { return limit - (others+1)/2 }
