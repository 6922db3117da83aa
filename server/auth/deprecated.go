package auth

import (
	"fmt"

	"github.com/strandline-db/strandline/shard/model/scope"
)

// ScopeOf returns the current scope of an author. ok is false if the author is no longer an editor or admin
// in the same team. If several unexpired credentials match, the result is the intersection of their scopes.
//
// Deprecated: Stored work belongs to a team and not to its author. Use AccessOf.
func (a *Authenticator) ScopeOf(author Author) (s *scope.Scope, ok bool) {
	for _, id := range a.known {
		if _, err := a.unexpired(id); err == nil && id.isAuthor(author) && id.Role.Allows(Editor) {
			s = s.Narrow(id.Scope)
			ok = true
		}
	}
	return s, ok
}

// CurrentScope returns the scope that the work was stored with, narrowed by its author's current scope.
// authorScope is Authenticator.ScopeOf. The error is suspended if the author has lost access.
//
// Deprecated: Use Authenticator.AccessOf.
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

// AccessByAuthor converts the deprecated option AuthorScope, which may be nil, to a function like
// Authenticator.AccessOf.
func AccessByAuthor(authorScope func(Author) (*scope.Scope, bool)) func(*Owner) (*Access, error) {
	if authorScope == nil {
		return (*Authenticator)(nil).AccessOf
	}
	return func(o *Owner) (*Access, error) {
		if o == nil {
			return &Access{}, nil
		}
		s, err := o.CurrentScope(authorScope, fmt.Errorf("%w because its author is no longer an editor in its team; save it again", ErrSuspended))
		if err != nil {
			return nil, err
		}
		return NewAccess(o.Author.Team, s), nil
	}
}
