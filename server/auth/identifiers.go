package auth

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// This file handles renamed and removed teams. Only the settings contain the name of a team that has a Team.ID. The ID
// replaces it everywhere else, so a rename changes no record, series, alert or silence.

// defineTeams adds the teams in Options.Teams to a.teams, by their IDs.
func (a *Authenticator) defineTeams(o *Options) (errs []error) {
	a.teamIDs = map[string]string{}
	a.removedTeams = map[string]bool{}
	for _, t := range o.Teams {
		id := cmp.Or(t.ID, t.Name)
		switch {
		case t.Name == "" || a.teamIDs[t.Name] != "":
			errs = append(errs, fmt.Errorf("the name %q is empty or listed twice, as a name or an id", t.Name))
			continue
		case a.teamIDs[id] != "":
			errs = append(errs, fmt.Errorf("the id %q of team %q is the name or the id of another team", id, t.Name))
			continue
		case t.Scope == nil && t.AlsoReads != nil:
			errs = append(errs, fmt.Errorf("team %q has also-reads, which requires a scope", t.Name))
		case len(t.Scope.Unions()) > 1 || len(t.AlsoReads.Unions()) > 1:
			errs = append(errs, fmt.Errorf("the scopes of team %q must be lists of selectors", t.Name))
		}
		a.teamIDs[t.Name] = id
		a.teamIDs[id] = id
		if t.Removed {
			a.removedTeams[id] = true
			continue
		}
		t.Name = id
		a.teams[id] = &team{Team: t, isListed: true, tenantLabel: o.TenantLabel}
	}
	return errs
}

// TeamID returns the identifier of the team with a name, which is the name itself unless the team has a Team.ID. a may be nil.
func (a *Authenticator) TeamID(name string) string {
	if a == nil {
		return name
	}
	return cmp.Or(a.teamIDs[name], name)
}

// TeamNames returns the names of the renamed teams among ids, by ID. a may be nil.
func (a *Authenticator) TeamNames(ids []string) map[string]string {
	if a == nil {
		return nil
	}
	names := map[string]string{}
	for name, id := range a.teamIDs {
		if name != id && slices.Contains(ids, id) {
			names[id] = name
		}
	}
	return names
}

// MissingTeams returns the sorted IDs of the teams of previous whose stored work a would suspend with ErrTeamMissing,
// probably by accident. It omits a team that a drops together with a credential, because a revocation must take effect,
// unless the team appears to be renamed. previous may be nil.
func (a *Authenticator) MissingTeams(previous *Authenticator) (ids []string) {
	if previous == nil {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(previous.teams)) {
		if a.removedTeams[id] || !a.teams[id].isMissing(previous.teams[id].isListed) {
			continue
		}
		if !a.revokesCredential(previous, id) || a.hasSuccessor(previous, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// revokesCredential reports whether a no longer accepts a credential that a team has in previous.
func (a *Authenticator) revokesCredential(previous *Authenticator, team string) bool {
	for _, id := range previous.known {
		if _, isKept := a.sameCredential(id); id.Team == team && !isKept {
			return true
		}
	}
	return false
}

// hasSuccessor reports whether a adds a team that has the scope or a credential that a team has in previous.
func (a *Authenticator) hasSuccessor(previous *Authenticator, team string) bool {
	whole := previous.teams[team].whole
	for name, t := range a.teams {
		if previous.teams[name] == nil && whole != nil && t.whole.String() == whole.String() {
			return true
		}
	}
	for _, id := range previous.known {
		if kept, isKept := a.sameCredential(id); id.Team == team && isKept && previous.teams[kept.Team] == nil {
			return true
		}
	}
	return false
}

// sameCredential returns the credential that has the secret or the mapping of one from other settings.
func (a *Authenticator) sameCredential(other Identity) (_ Identity, ok bool) {
	if other.source == local {
		id, ok := a.known[other.entry]
		return id, ok
	}
	for _, id := range a.known { // The entry of a mapping also depends on the preceding mappings.
		if id.source == other.source && id.mapping == other.mapping {
			return id, true
		}
	}
	return Identity{}, false
}

// isMissing reports whether a team, which may be nil, cannot own stored work. Senders and readers that still name a team
// do not keep it in existence after it was deleted from Options.Teams.
func (t *team) isMissing(wasListed bool) bool {
	return t == nil || wasListed && !t.isListed && len(t.editors) == 0
}

// checkTeam returns an error that wraps ErrSuspended unless the team of stored work exists. a may be nil.
func (a *Authenticator) checkTeam(o *Owner) error {
	id := o.Author.Team
	switch {
	case id == "":
		return nil
	case a != nil && a.removedTeams[id]:
		return fmt.Errorf("%w because team %q was removed", ErrSuspended, id)
	case a == nil || a.teams[id].isMissing(o.Listed):
		return fmt.Errorf("%w because team %q is %w; add it to teams, or set `id: %[2]s` if it was renamed", ErrSuspended, id, ErrTeamMissing)
	}
	return nil
}
