package app

import (
	"cmp"
	"errors"
	"slices"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/pushgroups"
)

// extendPushes is wiring.Extensions.Pushes.
func (s *services) extendPushes(o *pushgroups.Options) {
	o.IsTeamRemoved = s.isTeamRemoved
	if s.store.cluster != nil {
		o.Cluster = assignCluster{s.store.cluster}
	}
}

// isTeamRemoved reports whether the settings mark a team as removed or no longer have it. Both also suspend its rules.
func (s *services) isTeamRemoved(id string) bool {
	isMarked := func(t auth.Team) bool { return t.Removed && cmp.Or(t.ID, t.Name) == id }
	if slices.ContainsFunc(s.env.reloads.current().Teams, isMarked) {
		return true
	}

	_, err := s.HTTP.Authenticator().AccessOf(&auth.Owner{Author: auth.Author{Team: id}})
	return errors.Is(err, auth.ErrTeamMissing)
}
