package auth

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// UnscopedTeams returns the sorted names of the teams in Options.Teams that have access to all series, although that
// is not confirmed by Team.Everything. Such a team has no scope, and has a credential without one.
func (a *Authenticator) UnscopedTeams() (names []string) {
	for _, name := range slices.Sorted(maps.Keys(a.teams)) {
		if a.teams[name].isListed && a.isUnscoped(name) {
			names = append(names, name)
		}
	}
	return names
}

// isUnscoped reports whether a credential of a team has all series without a confirmation.
func (a *Authenticator) isUnscoped(team string) bool {
	for _, id := range a.known {
		if id.Team == team && a.lacksScope(id) {
			return true
		}
	}
	return false
}

// lacksScope reports whether a credential has all series without a confirmation.
func (a *Authenticator) lacksScope(id Identity) bool {
	return id.Scope == nil && !id.everything && !a.teams[id.Team].Everything
}

// Warnings describes the teams and credentials that have all series by omission, and the overlaps between teams.
func (a *Authenticator) Warnings() (warnings []string) {
	for _, team := range a.UnscopedTeams() {
		warnings = append(warnings, fmt.Sprintf("team %q has no scope, so it has access to all series; add its scope, or confirm this with `scope: everything`", team))
	}
	credentials := map[string]bool{}
	for _, id := range a.known {
		if len(a.teamIDs) > 0 && id.Team == "" && id.Role != Admin && a.lacksScope(id) {
			credentials[id.credential()] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(credentials)) {
		warnings = append(warnings, name+" has no team and no scope, so it has access to all series; add its team, or confirm this with `scope: everything`")
	}
	return append(warnings, a.overlapWarnings()...)
}

// checkRemovedScopes returns an error for each team and credential that had a scope in previous, and would now have all
// series. previous may be nil.
func (a *Authenticator) checkRemovedScopes(previous *Authenticator) error {
	if previous == nil {
		return nil
	}
	wasUnscoped := map[string]bool{} // by credential, because its secret can change at the same time
	for _, id := range previous.known {
		wasUnscoped[id.credential()] = wasUnscoped[id.credential()] || id.Scope == nil
	}
	opened := map[string]bool{}
	for key, id := range a.known {
		unscoped, existed := wasUnscoped[id.credential()]
		switch before := previous.teams[id.Team]; {
		case !a.lacksScope(id):
		case before != nil && before.Scope != nil:
			opened[fmt.Sprintf("team %q no longer has a scope", id.Team)] = true
		case previous.known[key].Scope != nil || existed && !unscoped:
			opened[id.credential()+" no longer has a scope or a team with one"] = true
		}
	}
	var errs []error
	for _, cause := range slices.Sorted(maps.Keys(opened)) {
		errs = append(errs, fmt.Errorf("%w: %s, so it would have access to all series; restore its scope, or confirm this with `scope: everything`", ErrBadOptions, cause))
	}
	return errors.Join(errs...)
}
