package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// TeamLabel names the team whose rule has produced a series or an alert outside the selectors that the team owns.
// The label puts it in the scope of that team, and takes it out of the scopes of all others.
const TeamLabel = "strandline_team"

// ErrOutsideScope means that a rule without a team has a result that it could not read.
var ErrOutsideScope = errors.New("the rule's result is outside its scope")

func equal(name, value string) *labels.Matcher {
	return labels.MustNewMatcher(labels.MatchEqual, name, value) // Only a regular expression can be invalid.
}

func names(s selector, label string) bool {
	return slices.ContainsFunc(s, func(m *labels.Matcher) bool { return m.Name == label })
}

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
	return i.membership.reads.Narrow(i.narrowing)
}

// Writes returns the series that the caller can send.
func (i Identity) Writes() *scope.Scope {
	if i.membership == nil {
		return i.Scope.Narrow(i.narrowing)
	}
	return i.membership.writes.Narrow(i.narrowing)
}

// ExcludesOtherTeams reports whether the caller's scope omits the series that have the TeamLabel of other teams.
func (i Identity) ExcludesOtherTeams() bool {
	return i.Scope != nil && i.membership != nil && len(i.membership.teams) > 1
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

// OwnedBy returns the series that a request can delete, and whose alerts it can silence.
func OwnedBy(request context.Context) *scope.Scope {
	id := Of(request)
	if id.membership == nil {
		return scope.Of(request)
	}
	return id.membership.owns.Narrow(id.narrowing)
}

// withResults returns s without the excluded selectors and the results of other teams, and with those of t. A
// selector that has its own matcher for TeamLabel remains as it is.
func (t *team) withResults(s *scope.Scope, excluded []selector) (all *scope.Scope) {
	for _, union := range s.Unions() {
		var selectors []selector
		for _, ms := range union {
			selectors = append(selectors, t.resultSelectors(s, ms)...)
			text := selectorText(ms)
			switch {
			case slices.ContainsFunc(excluded, func(other selector) bool { return selectorText(other) == text }):
			case names(ms, TeamLabel):
				selectors = append(selectors, ms)
			default:
				selectors = append(selectors, append(slices.Clip(ms), equal(TeamLabel, "")))
			}
		}
		all = all.Narrow(anyOf(selectors))
	}
	return all
}

// resultSelectors selects the results with the team's label that one selector of s may see: those with its
// resultLabels, and of none but its tenants.
func (t *team) resultSelectors(s *scope.Scope, ms selector) []selector {
	if t.Name == "" {
		return nil
	}
	var required selector
	t.resultLabels(s).Range(func(l labels.Label) { required = append(required, equal(l.Name, l.Value)) })
	tenants := slices.DeleteFunc(slices.Clone(ms), func(m *labels.Matcher) bool { return m.Name != t.tenantLabel })
	if len(tenants) == 0 || names(required, t.tenantLabel) {
		return []selector{required}
	}
	return []selector{slices.Concat(required, tenants), slices.Concat(required, selector{equal(t.tenantLabel, "")})}
}

// resultLabels returns TeamLabel and the labels that separate s from the rest of the team, such as its tenant.
func (t *team) resultLabels(s *scope.Scope) labels.Labels {
	b := labels.NewBuilder(labels.EmptyLabels())
	s.Fixed().Range(func(l labels.Label) {
		if l.Name == t.tenantLabel || l.Name != model.MetricNameLabel && t.whole.Fixed().Get(l.Name) != l.Value {
			b.Set(l.Name, l.Value)
		}
	})
	return b.Set(TeamLabel, t.Name).Labels()
}

// Access is what a stored rule, SLO or subscription can do. It is immutable. The zero value is that of the operator.
type Access struct {
	Team, Tenant string
	Scope        *scope.Scope  // as it is configured; see ScopeOf
	Reads        *scope.Scope  // Scope with the team's results, and without those of other teams
	Owns         *scope.Scope  // the part of Reads in which its results are
	Caller       *quota.Caller // the account for its limits; nil for the operator

	tenantLabel  string
	resultLabels labels.Labels // empty without a team
	own, shared  []selector
}

// NewAccess returns the access of work that has a scope, but no label for results outside it.
func NewAccess(team string, s *scope.Scope) *Access {
	return &Access{Team: team, Scope: s, Reads: s, Owns: s, Caller: &quota.Caller{}}
}

func (t *team) newAccess(s *scope.Scope, shared []selector) *Access {
	a := NewAccess(t.Name, s)
	a.Tenant = s.Fixed().Get(t.tenantLabel)
	a.Caller = t.ruleLimits()
	if t.Name != "" {
		a.Reads = t.withResults(s, nil)
		a.Owns = t.withResults(s, shared)
		a.tenantLabel = t.tenantLabel
		a.resultLabels = t.resultLabels(s)
		a.own = t.own
		a.shared = shared
	}
	return a
}

// Confine puts a result of a rule in a.Owns. As for ingestion, it adds the missing labels that the scope fixes. A
// result that the team does not own then gets TeamLabel. Without a team, the error wraps ErrOutsideScope.
func (a *Access) Confine(result *labels.Builder) error {
	if a.Scope == nil {
		return nil
	}
	a.Scope.Fixed().Range(func(l labels.Label) {
		if result.Get(l.Name) == "" {
			result.Set(l.Name, l.Value)
		}
	})
	ls := result.Labels()
	switch {
	case a.resultLabels.IsEmpty() && !a.Owns.Matches(ls):
		return fmt.Errorf("%w: %.300s does not match %.300s; keep the labels of the scope in the expression, or add them to the rule's labels", ErrOutsideScope, ls, a.Scope)
	case a.resultLabels.IsEmpty(), a.keepsLabels(ls):
		return nil
	}
	a.resultLabels.Range(func(l labels.Label) { result.Set(l.Name, l.Value) })
	if !a.Owns.Matches(result.Labels()) { // It names a tenant of someone else.
		result.Del(a.tenantLabel)
	}
	return nil
}

// keepsLabels reports whether the team owns a series without TeamLabel. It does not if the series also matches a shared
// selector by another label, because label_replace could otherwise add series to the sums of other teams.
func (a *Access) keepsLabels(ls labels.Labels) bool {
	if ls.Has(TeamLabel) || !a.Owns.Matches(ls) {
		return false
	}
	for _, shared := range a.shared {
		hasSameLabels := func(own selector) bool {
			return labels.Selector(own).Matches(ls) && !slices.ContainsFunc(shared, func(m *labels.Matcher) bool { return !names(own, m.Name) })
		}
		if labels.Selector(shared).Matches(ls) && !slices.ContainsFunc(a.own, hasSameLabels) {
			return false
		}
	}
	return true
}

type accessKey struct{}

// Context returns a context whose reads are restricted to a.Reads, and in which AccessIn returns a.
func (a *Access) Context(ctx context.Context) context.Context {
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
