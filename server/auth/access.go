package auth

import (
	"context"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Narrow returns the identity of a request that restricts itself to s with headers or parameters.
func (i Identity) Narrow(s *scope.Scope) Identity {
	i.narrowing = s
	return i
}

// Reads returns the series that the caller can read.
func (i Identity) Reads() *scope.Scope {
	if i.membership == nil {
		return i.Scope.Narrow(i.narrowing)
	}
	return i.resultScopes().reads.Narrow(i.narrowing)
}

// Writes returns the series that the caller can send.
func (i Identity) Writes() *scope.Scope {
	if i.membership == nil {
		return i.Scope.Narrow(i.narrowing)
	}
	return i.membership.writes.Narrow(i.narrowing)
}

// ResultLabel returns the value of TeamLabel that the caller's scope includes, which is empty without a team. If ok is
// false, the scope does not depend on that label.
func (i Identity) ResultLabel() (value string, ok bool) {
	if i.Scope == nil || i.membership == nil {
		return "", false
	}
	return i.resultScopes().label, i.membership.team.hasTeams
}

// ScopeOf returns the scope of a request as it is configured and narrowed. Unlike scope.Of, it has no matchers
// for TeamLabel, so it is the one to show and to compare with Access.Scope.
func ScopeOf(request context.Context) *scope.Scope {
	id := Of(request)
	if id.membership == nil {
		return id.Scope.Narrow(scope.Of(request))
	}
	return id.Scope.Narrow(id.narrowing)
}

// OwnedBy returns the series that a request owns, alone or together with other teams.
func OwnedBy(request context.Context) *scope.Scope {
	id := Of(request)
	if id.membership == nil {
		return scope.Of(request)
	}
	return id.resultScopes().owns.Narrow(id.narrowing)
}

// DeletedBy returns the series that a request can delete. These are its own, unless its team lists them as read-only.
func DeletedBy(request context.Context) *scope.Scope {
	m := Of(request).membership
	if m == nil {
		return OwnedBy(request)
	}
	results := selector{present(TeamLabel)}
	return OwnedBy(request).Narrow(m.team.outsideAlsoReads(m.listed, results))
}

// SilencedBy returns the series of the alerts that a request can silence. A team without a definition can also silence
// the shared alerts that no team owns, as in released configurations.
func SilencedBy(request context.Context) *scope.Scope {
	id := Of(request)
	if m := id.membership; m != nil && m.team.Scope == nil {
		return id.resultScopes().silences.Narrow(id.narrowing)
	}
	return OwnedBy(request)
}

// Access is what a stored rule, SLO or subscription can do. It is immutable. The zero value is unrestricted.
type Access struct {
	Team, Tenant string
	Scope        *scope.Scope  // as it is configured; see ScopeOf
	Reads        *scope.Scope  // Scope with the team's results, and without those of other teams
	Owns         *scope.Scope  // the part of Reads in which its results are
	Caller       *quota.Caller // the account for its limits; nil for the operator

	tenantLabel  string
	resultLabels labels.Labels // empty unless it has a team and a scope
	ownFixed     labels.Labels // the labels that all series have which it owns without TeamLabel
	ownsNow      *scope.Scope  // Owns without the series of exempt rules
	guardsLabel  bool          // it has no resultLabels, and must not set TeamLabel either
	original     *scope.Scope  // the team.original for which AccessOf has cached it
	// earlier determines the labels of the results of the rules in exemption. It is nil if there are none.
	earlier   *Access
	exemption exemption
	// byRule has the access for the results of the rules with an earlier decision. ownership encodes all decisions.
	byRule    map[string]*Access
	ownership string
	// own and shared are the selectors of the team. foreign are those of other teams, of which nested are within one of
	// own, and crossing contain none of own.
	own, shared, foreign, nested, crossing []selector
	neighbors                              []neighbor
}

// NewAccess returns the access of work that has a scope, but no label for results outside it.
func NewAccess(team string, s *scope.Scope) *Access {
	return &Access{Team: team, Scope: s, Reads: s, Owns: s, Caller: &quota.Caller{}}
}

// newAccess returns the access of work with the scope s that only reads the shared selectors.
func (t *team) newAccess(s *scope.Scope, shared []selector) *Access {
	a := NewAccess(t.Name, s)
	a.Tenant = s.Fixed().Get(t.tenantLabel)
	a.Caller = t.ruleLimits()
	switch {
	case t.Name != "" && s != nil:
		a.resultLabels = t.resultLabels(s)
		a.Reads = t.withResults(s, nil, a.resultLabels)
		a.Owns = t.withResults(s, shared, a.resultLabels)
		a.ownsNow = a.Owns
		a.tenantLabel = t.tenantLabel
		a.ownFixed = fixedWithout(s, shared)
		a.shared = shared
	case t.hasTeams: // A team's results must not change those of the operator.
		a.Reads = s.Narrow(scope.New(selector{equal(TeamLabel, "")}))
		a.Owns = a.Reads
		a.guardsLabel = true
	}
	return a
}

// decidedAccess returns the access of the rules to which a decision applies.
func (t *team) decidedAccess(s *scope.Scope, d decision, exempt exemption) *Access {
	a := t.newAccess(s, slices.Concat(selectorsOf(t.AlsoReads), d.Shared))
	a.own = d.Own
	a.foreign = d.Foreign
	for _, ms := range d.Foreign {
		other := scope.New(ms)
		if slices.ContainsFunc(without(d.Own, []selector{ms}), func(own selector) bool { return scope.New(own).Contains(other) }) {
			a.nested = append(a.nested, ms)
		}
		if !slices.ContainsFunc(d.Own, func(own selector) bool { return other.Contains(scope.New(own)) }) {
			a.crossing = append(a.crossing, ms)
		}
	}
	for _, n := range d.Neighbors {
		if t.Scope != nil {
			n.Tolerated = nil
		}
		a.neighbors = append(a.neighbors, n)
	}
	if t.Scope == nil && exempt.hasRules() {
		a.exemption = exempt
		a.earlier = t.newAccess(s, nil) // for the series that it had before the upgrade
		a.earlier.foreign = d.Foreign
		a.Owns = a.earlier.Owns
	}
	return a
}

// ResultLabel returns the value of TeamLabel for the results that the work does not own, or "" if they get no label.
func (a *Access) ResultLabel() string { return a.resultLabels.Get(TeamLabel) }

// For returns the access for evaluating an expression. Work without a scope reads the results with TeamLabel only if
// its expression names that label, or is a condition on individual SLO series.
func (a *Access) For(expr string) *Access {
	if a.Scope != nil || a.Reads == nil {
		return a
	}
	if strings.Contains(expr, TeamLabel) {
		unfiltered := *a
		unfiltered.Reads = nil
		unfiltered.Owns = nil
		return &unfiltered
	}
	if reads := sloConditionScope(expr); reads != nil {
		withSLOs := *a
		withSLOs.Reads = reads
		withSLOs.Owns = scope.New(selector{equal(TeamLabel, "")}, selector{present(sloTeamLabel)}) // Its results keep their labels.
		return &withSLOs
	}
	return a
}

type accessKey struct{}

// Context returns a context whose reads are restricted to a.Reads, and in which AccessIn returns a.
func (a *Access) Context(ctx context.Context) context.Context {
	ctx = scope.Unrestricted(ctx) // An Access without Reads is that of the operator.
	return context.WithValue(scope.With(ctx, a.Reads), accessKey{}, a)
}

// AccessIn returns the access of a context from Access.Context. For any other, it is that of its scope.
func AccessIn(ctx context.Context) *Access {
	if a, ok := ctx.Value(accessKey{}).(*Access); ok {
		return a
	}
	s := scope.Of(ctx)
	return &Access{Scope: s, Reads: s, Owns: s}
}

// IsVisibleTo reports whether a member of the team can see the work. For an editor, one of their scopes must contain
// the other, so that tools which synchronize rules see only the ones that they manage.
func (a *Access) IsVisibleTo(request context.Context) bool {
	within := ScopeOf(request)
	if Of(request).Role == Read {
		return !within.Narrow(a.Scope).IsEmpty()
	}
	return within.Contains(a.Scope) || a.Scope.Contains(within)
}

// IsWithin reports whether a request can read all that the work reads, and so may change it and see its results.
func (a *Access) IsWithin(request context.Context) bool { return ScopeOf(request).Contains(a.Scope) }
