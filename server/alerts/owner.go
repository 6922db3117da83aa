package alerts

import (
	"context"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// ownerOf returns the owner of a new subscription.
func ownerOf(request context.Context) (*auth.Owner, error) {
	if _, ok := auth.TeamOf(request); !ok {
		return nil, auth.ErrNoTeam
	}
	return auth.OwnerOf(request), nil
}

// key returns the key of the subscription's record.
func (s *Subscription) key() string {
	if s.Owner != nil {
		return prefixOwned + s.ID
	}
	return prefixSubscription + s.ID
}

func (s *Subscription) team() string {
	if s.Owner == nil {
		return ""
	}
	return s.Owner.Author.Team
}

// record returns the record of a subscription of any team.
func (s *Service) record(id string) (model.Record, bool) {
	if rec, ok := one(s.o.Store, prefixSubscription+id); ok {
		return rec, true
	}
	return one(s.o.Store, prefixOwned+id)
}

// isVisible reports whether a request may see, and with the editor role delete, a subscription.
func isVisible(request context.Context, sub *Subscription) bool {
	team, ok := auth.TeamOf(request)
	return ok && team == sub.team() || auth.ManagesAllTeams(request)
}

// isStateVisible reports whether a request may see the alerts and errors of a visible subscription. They
// derive from any series in its scope, so the request must have that scope, none, or be from the author.
func isStateVisible(request context.Context, sub *Subscription) bool {
	reader, id := scope.Of(request), auth.Of(request)
	if reader == nil || sub.Owner == nil {
		return reader == nil
	}
	stored, err := scope.FromString(sub.Owner.Scope)
	return err == nil && reader.Narrow(stored).String() == sub.Owner.Scope ||
		id.Author() == sub.Owner.Author && id.Role.Allows(auth.Editor) && reader.String() == id.Scope.String()
}

// scopeOf returns the scope with which a subscription is evaluated now.
func (s *Service) scopeOf(sub *Subscription) (*scope.Scope, error) {
	return sub.Owner.CurrentScope(s.o.AuthorScope, errSuspended)
}

// slotsOf returns the semaphores that an evaluation must acquire, in order. A team runs one evaluation
// at a time, so that its slow queries cannot occupy all slots.
func (s *Service) slotsOf(team string) []chan struct{} {
	if team == "" {
		return []chan struct{}{s.slots}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.teamSlots[team] == nil {
		s.mu.teamSlots[team] = make(chan struct{}, 1)
	}
	return []chan struct{}{s.mu.teamSlots[team], s.slots}
}
