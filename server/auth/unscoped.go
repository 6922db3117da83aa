package auth

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// lacksScope reports whether a credential has all series without a confirmation.
func (a *Authenticator) lacksScope(id Identity) bool {
	return id.Scope == nil && !id.everything && !a.teams[id.Team].Everything
}

// Warnings describes the credentials without a team that have all series by omission, and the overlaps between teams.
func (a *Authenticator) Warnings() (warnings []string) {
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

// checkRemovedScopes returns an error for each credential that had a scope in previous, and would now have all series.
// previous may be nil.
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
		hadScope := previous.known[key].Scope != nil || existed && !unscoped
		if hadScope && a.lacksScope(id) {
			opened[id.credential()] = true
		}
	}

	var errs []error
	for _, credential := range slices.Sorted(maps.Keys(opened)) {
		errs = append(errs, fmt.Errorf("%w: %s no longer has a scope or a team with one, so it would have access to all series; "+
			"restore its scope, or confirm this with `scope: everything`", ErrBadOptions, credential))
	}
	return errors.Join(errs...)
}
