package auth

import (
	"context"
	"errors"

	"github.com/strandline-db/strandline/shard/model/scope"
)

// ErrNoTeam means that a request has a scope but no team to own what it stores. 403.
var ErrNoTeam = errors.New("a client with a scope must have a team to change dashboards, rules or subscriptions; set team for its user, token or group")

// TeamOf returns the team whose dashboards and subscriptions a request uses. Unrestricted clients without a
// team share those of the empty name. A request with a scope must not, so ok is false if it has no team.
func TeamOf(ctx context.Context) (team string, ok bool) {
	team = Of(ctx).Team
	return team, team != "" || scope.Of(ctx) == nil
}

// ManagesAllTeams reports whether a request may access the dashboards and subscriptions of any team.
func ManagesAllTeams(ctx context.Context) bool { return Of(ctx).Role == Admin && scope.Of(ctx) == nil }

// Author identifies the creator of stored work that runs later. It contains nothing that depends on a secret,
// so it remains valid when a password or token is rotated. Its JSON is stored in records.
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

// ScopeOf returns the current scope of an author. ok is false if the author is no longer an editor or admin
// in the same team. If several unexpired credentials match, the result is the intersection of their scopes. The groups
// of an author from a mapping are not known later, so that mapping decides.
func (a *Authenticator) ScopeOf(author Author) (s *scope.Scope, ok bool) {
	for _, id := range a.known {
		if id.source != local {
			id.Name, id.Subject = author.Name, author.Subject
		}
		if _, err := a.unexpired(id); err == nil && id.Author() == author && id.Role.Allows(Editor) {
			s, ok = s.Narrow(id.Scope), true
		}
	}
	return s, ok
}

// Owner restricts stored work, such as a rule or a subscription. A nil *Owner is unrestricted. Its JSON is stored in records.
type Owner struct {
	Author Author `json:"author"`          // zero for an admin without a team, whose work is never suspended
	Scope  string `json:"scope,omitempty"` // of the request that stored the work; see scope.Scope.String
}

// OwnerOf returns the owner of the work that a request stores, or nil for an admin without a team or scope.
func OwnerOf(request context.Context) *Owner {
	o := Owner{Scope: scope.Of(request).String()}
	if id := Of(request); id.Team != "" || id.Role == Editor || id.Scope != nil {
		o.Author = id.Author()
	}
	if o == (Owner{}) {
		return nil
	}
	return &o
}

// CurrentScope returns the scope with which the work runs now: the one that it was stored with, narrowed by its
// author's current scope. authorScope is Authenticator.ScopeOf. The error is suspended if the author has lost access.
func (o *Owner) CurrentScope(authorScope func(Author) (*scope.Scope, bool), suspended error) (*scope.Scope, error) {
	if o == nil {
		return nil, nil
	}
	stored, err := scope.FromString(o.Scope)
	if err != nil || o.Author == (Author{}) {
		return stored, err
	}
	current, ok := authorScope(o.Author)
	if !ok {
		return nil, suspended
	}
	return stored.Narrow(current), nil
}
