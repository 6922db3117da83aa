package rules

import (
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Confine makes groups that have just been parsed read only the series with a label, and sets that label on all their
// results and alerts. It uses a scope instead of rewriting the expressions, so it also applies to the queries of
// templates and to the series that info selects. The value must not contain a template.
func Confine(groups []GroupSpec, label labels.Label) {
	within := scope.New([]*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, label.Name, label.Value)})
	for i := range groups {
		g := &groups[i]
		g.within = within
		for j := range g.Rules {
			g.Rules[j].Labels = labels.NewBuilder(g.Rules[j].Labels).Set(label.Name, label.Value).Labels()
		}
	}
}

// confine returns the part of its owner's access that a group has. It returns nil if owner is nil.
func (g *GroupSpec) confine(owner *auth.Access) *auth.Access {
	if g.within == nil || owner == nil {
		return owner
	}
	access := *owner
	access.Scope = owner.Scope.Narrow(g.within)
	access.Reads = owner.Reads.Narrow(g.within)
	access.Owns = owner.Owns.Narrow(g.within)
	return &access
}

// RestrictInput makes the expressions and templates of a group of alerting rules read only the series in a scope.
// Unlike Confine, it does not change the labels of the alerts, which need not be in the scope.
func RestrictInput(g *GroupSpec, input *scope.Scope) { g.input = input }

// restrictInput returns the access with which the group reads its input. access must be a result of auth.Access.For.
func (g *GroupSpec) restrictInput(access *auth.Access) *auth.Access {
	if g.input == nil {
		return access
	}

	restricted := *access
	restricted.Reads = access.Reads.Narrow(g.input)
	return &restricted
}
