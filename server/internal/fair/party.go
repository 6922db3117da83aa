package fair

import (
	"context"
	"strings"
	"time"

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

// Client returns the name of the party's rules in the budget of reads, or "" for the operator.
func (p Party) Client() string {
	if p == (Party{}) {
		return ""
	}
	return "rules of " + p.Group
}

// Hold begins the read of one evaluation. Only the operator's rules have priority, and each of them is a client. All
// rules of another party are one ordinary client, however they are named.
func (p Party) Hold(ctx context.Context, b *budget.Budget, rule, expr string) (context.Context, *budget.Read) {
	if p == (Party{}) {
		return b.Hold(ctx, budget.Request{Class: budget.Rule, Client: rule, What: expr})
	}
	return b.Hold(ctx, budget.Request{Client: p.Client(), What: expr, Periodic: true})
}

// Evaluate calls fn with the read of Hold, and returns that read, which the caller must close. Unless the party is the
// operator, the read takes turns with large queries: if it loses its memory, fn is called again. No attempt begins
// after the interval. fn must change nothing if it fails for lack of memory.
func (p Party) Evaluate(ctx context.Context, b *budget.Budget, e Evaluation, fn func(context.Context) error) (*budget.Read, error) {
	var previous *budget.Read
	for began := time.Now(); ; {
		readCtx, read := p.Hold(ctx, b, e.Rule, e.Expr)
		if p != (Party{}) {
			read.AllowRestart(previous)
		}
		err := fn(readCtx)
		if err == nil || !read.NeedsRestart() || ctx.Err() != nil || time.Since(began) >= e.Interval {
			return read, err
		}
		read.Close()
		previous = read
	}
}

// Evaluation describes one evaluation of a rule or a subscription.
type Evaluation struct {
	Rule, Expr string
	Interval   time.Duration // until the next evaluation
}

// Share returns how much of a resource a tenant can use while the other tenants of its team use others. A single
// tenant can use the whole limit. Each leaves some for the next, and together they use less than twice the limit.
func Share(limit, others int) int { return limit - (others+1)/2 }
