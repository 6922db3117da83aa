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
		if id.Team == team && id.Scope == nil {
			return !a.teams[team].Everything
		}
	}
	return false
}

// checkRemovedScopes returns an error for each team that had a scope in previous, and would now have all series.
// previous may be nil.
func (a *Authenticator) checkRemovedScopes(previous *Authenticator) error {
	if previous == nil {
		return nil
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(previous.teams)) {
		if previous.teams[name].Scope != nil && a.isUnscoped(name) {
			errs = append(errs, fmt.Errorf("%w: team %q no longer has a scope, so it would have access to all series; "+
				"restore its scope, or confirm this with `scope: everything`", ErrBadOptions, name))
		}
	}
	return errors.Join(errs...)
}
