package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/shard/model/scope"
)

// Errors about the owners of stored rules, SLOs and subscriptions.
var (
	// ErrNoTeam means that a request has a scope but no team to own what it stores. 403.
	ErrNoTeam = errors.New("a client with a scope must have a team to change dashboards, rules or subscriptions; set team for its user, token or group")
	// ErrNoTeamScope means that an admin has tried to create work for a team whose scope is not known. 403.
	ErrNoTeamScope = errors.New("cannot create rules for another team")
	// ErrSuspended means that stored work has no scope with which it could be evaluated.
	ErrSuspended = errors.New("evaluation is suspended")
	// ErrTeamMissing accompanies ErrSuspended if the settings lack a team, and do not confirm that it was removed.
	ErrTeamMissing = errors.New("not configured")
	// ErrNarrowScope means that a request would change stored work that can read more series than the request. 403.
	ErrNarrowScope = errors.New("it is evaluated with series outside the scope of this request; use a credential with the whole scope of its team and tenant")
)

// TeamOf returns the team whose dashboards and subscriptions a request uses. Unrestricted clients without a
// team share those of the empty name. A request with a scope must not, so ok is false if it has no team.
func TeamOf(ctx context.Context) (team string, ok bool) {
	team = Of(ctx).Team
	return team, team != "" || scope.Of(ctx) == nil
}

// ManagesAllTeams reports whether a request may access the dashboards and subscriptions of any team.
func ManagesAllTeams(ctx context.Context) bool { return Of(ctx).Role == Admin && scope.Of(ctx) == nil }

// Author identifies the client that has stored something. It contains nothing that depends on a secret. Its JSON is
// stored in records.
type Author struct {
	Name string `json:"name"`
	Team string `json:"team,omitempty"`
	// Mapping and Subject are empty for users and tokens. Mapping names the issuer and the group or subject.
	Mapping string `json:"mapping,omitempty"`
	Subject string `json:"subject,omitempty"`
}

// Author returns the caller as an Author.
func (i Identity) Author() Author {
	return Author{Name: i.Name, Team: i.Team, Mapping: i.mapping, Subject: i.Subject}
}

// isAuthor reports whether an entry of Authenticator.known is the credential of an author.
func (i Identity) isAuthor(author Author) bool {
	if i.source != local {
		i.Name = author.Name
		i.Subject = author.Subject
	}
	return i.Author() == author
}

// Owner is the team of stored work, such as a rule or a subscription, with what restricts it within that team. A nil
// *Owner is the operator, who is unrestricted. Its JSON is stored in records.
type Owner struct {
	Author Author `json:"author"`          // has the team; zero for an admin without one
	Scope  string `json:"scope,omitempty"` // of the request that stored the work; see scope.Scope.String
	// Basis is what determines the scope. It is empty for the work of versions that did not set TeamLabel.
	Basis string `json:"basis,omitempty"`
	// Within narrows the team's scope if that is the basis, for example to a tenant.
	Within string `json:"within,omitempty"`
	// Earlier has the names of the rules that are unchanged since Basis was empty, one per line; see OwnerAfter.
	Earlier string `json:"earlier,omitempty"`
	// Ownership records how other teams affect the labels of the results. If it is empty, the current settings
	// determine that; see Authenticator.UpdatedOwner.
	Ownership string `json:"ownership,omitempty"`
	// Listed means that the team has been in Options.Teams, so deleting it from there removes it.
	Listed bool `json:"listed,omitempty"`
}

// The values of Owner.Basis.
const (
	basisTeam    = "team"    // the current scope of the team
	basisRequest = "request" // Owner.Scope, because there is no team, or its editors have different scopes
)

// OwnerOf returns the owner of the work that a request stores, or nil for an admin without a team or scope.
func OwnerOf(request context.Context) *Owner {
	id := Of(request)
	o := Owner{Scope: ScopeOf(request).String()}
	if id.Team != "" || id.Role == Editor || id.Scope != nil {
		o.Author = id.Author()
	}
	if o == (Owner{}) {
		return nil
	}
	if m := id.membership; m != nil {
		m.team.setBasis(&o, id.Scope, m.listed.Narrow(id.narrowing), ScopeOf(request))
		m.team.record(&o, ScopeOf(request))
	}
	return &o
}

// OwnerFor returns the owner of the work that an admin stores for a team, within the scope of the request.
func OwnerFor(request context.Context, team string) (*Owner, error) {
	id := Of(request)
	if id.membership == nil || id.membership.team.all[team] == nil {
		return nil, fmt.Errorf("%w: team %q is not configured", ErrNoTeamScope, team)
	}
	t := id.membership.team.all[team]
	within := ScopeOf(request)
	if !t.uniform {
		return nil, fmt.Errorf("%w: the editors of team %q do not have one scope; define it in teams, or use a credential of that team", ErrNoTeamScope, team)
	}
	o := &Owner{Author: Author{Name: id.Name, Team: team}, Scope: t.whole.Narrow(within).String()}
	t.setBasis(o, t.whole, within, t.whole.Narrow(within))
	t.record(o, t.whole.Narrow(within))
	return o, nil
}

// setBasis makes the work follow the scope of the team, if it has one or the credential has its original one. saved is
// the scope that the work has now.
func (t *team) setBasis(o *Owner, credential, within, saved *scope.Scope) {
	o.Basis = basisRequest
	if t.uniform || t.isOriginal(credential) {
		o.Basis = basisTeam
		o.Within = within.Narrow(t.tenantOf(saved)).String()
	}
}

// tenantOf returns the scope of the tenant to which s is restricted, or nil.
func (t *team) tenantOf(s *scope.Scope) *scope.Scope {
	tenant := s.Fixed().Get(t.tenantLabel)
	if tenant == "" {
		return nil
	}
	return scope.New(selector{equal(t.tenantLabel, tenant)})
}

// AccessOf returns what stored work can do with the current settings. The error wraps ErrSuspended. A nil
// Authenticator has no teams.
func (a *Authenticator) AccessOf(o *Owner) (*Access, error) {
	switch {
	case o == nil && a == nil:
		return &Access{}, nil
	case o == nil:
		return a.operator, nil
	}
	if err := a.checkTeam(o); err != nil {
		return nil, err
	}
	if a == nil {
		return (&team{}).access(o)
	}
	a.mu.Lock()
	cached := a.mu.accesses[*o]
	a.mu.Unlock()
	t := a.teams[o.Author.Team]
	original := t.original.Load()
	if cached != nil && cached.original == original {
		return cached, nil
	}
	access, err := t.access(o)
	if err == nil {
		access.original = original
		remember(a, a.mu.accesses, *o, access)
	}
	return access, err
}

// access returns the access of stored work of the team.
func (t *team) access(o *Owner) (*Access, error) {
	s, err := t.currentScope(o)
	if err != nil {
		return nil, fmt.Errorf("%w because %w", ErrSuspended, err)
	}
	if s.IsEmpty() {
		return nil, fmt.Errorf("%w because it was saved for %.300s, which is now outside the scope of its team; save it again", ErrSuspended, o.Scope)
	}
	if t.Name == "" || s == nil { // Its results get no label.
		return t.newAccess(s, nil), nil
	}
	decisions, err := t.decisionsOf(o, s)
	if err != nil {
		return nil, fmt.Errorf("%w because its stored ownership is invalid: %w", ErrSuspended, err)
	}
	last := len(decisions) - 1
	exempt := o.exemption()
	access := t.decidedAccess(s, decisions[last], exempt)
	access.ownership = encode(decisions)
	access.byRule = map[string]*Access{}
	shared := access.shared // in all decisions
	for _, d := range decisions[:last] {
		decided := t.decidedAccess(s, d, exempt)
		for _, rule := range d.Rules {
			access.byRule[rule] = decided
		}
		shared = without(shared, without(shared, decided.shared))
	}
	if access.earlier == nil {
		access.Owns = t.withResults(s, shared, access.resultLabels)
	}
	return access, nil
}

// SavedAccess returns the access of stored work according to the scope with which it was saved, for when the settings
// of its team are missing or cannot be trusted.
func (o *Owner) SavedAccess() (*Access, error) {
	if o == nil {
		return &Access{}, nil
	}
	saved, err := scope.FromString(o.Scope)
	t := &team{Team: Team{Name: o.Author.Team}, widest: saved}
	return t.newAccess(saved, nil), err
}

// currentScope returns the scope of stored work. That is the scope of the team, unless the work was saved with a
// narrower one, or its author has one now: that client could otherwise use it to read more.
func (t *team) currentScope(o *Owner) (*scope.Scope, error) {
	saved, savedErr := scope.FromString(o.Scope)
	within, withinErr := scope.FromString(o.Within)
	if err := cmp.Or(savedErr, withinErr); err != nil {
		return nil, fmt.Errorf("its stored scope is invalid: %w", err)
	}
	var author *scope.Scope
	hasAuthor := false
	for _, id := range t.editors {
		if id.isAuthor(o.Author) {
			author = author.Narrow(id.Scope)
			hasAuthor = true
		}
	}
	followsTeam := o.Basis == basisTeam
	if o.Basis == "" && len(saved.Unions()) == 1 && hasAuthor && t.uniform && author.Contains(t.whole) { // saved is the scope of a credential
		followsTeam = true
		within = t.tenantOf(saved)
	}
	switch {
	case followsTeam && t.uniform && t.whole != nil:
		return t.whole.Narrow(within).Narrow(author), nil
	case followsTeam && author != nil:
		return author.Narrow(within), nil
	case t.Scope != nil:
		return t.whole.Narrow(saved), nil
	case hasAuthor:
		return author.Narrow(saved), nil
	}
	return saved, nil
}
