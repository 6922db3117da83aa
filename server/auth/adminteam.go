package auth

import "slices"

// managesAllTeams reports whether a credential, before any choice of a team, is an admin without a scope.
func (i Identity) managesAllTeams() bool { return i.Role == Admin && i.Scope == nil }

// hasOneView reports whether an admin can act as a member of the team. That requires the team to have one scope.
func (t *team) hasOneView() bool { return t != nil && t.Name != "" && (t.uniform || t.isListed) }

// ManagedTeams returns the teams that an admin without a scope can choose: first its own, which may be "", and then the others
// in alphabetical order. It returns nil for any other caller, and if there is no choice.
func (a *Authenticator) ManagedTeams(id Identity) []string {
	credential := a.known[id.entry]
	if !credential.managesAllTeams() {
		return nil
	}
	var others []string
	for name, t := range a.teams {
		if name != credential.Team && t.hasOneView() {
			others = append(others, name)
		}
	}
	if others == nil {
		return nil
	}
	slices.Sort(others)
	return append([]string{credential.Team}, others...)
}

// actFor returns an admin without a scope as a member of a team, with the scope of that team. It keeps its role and its limits.
func (a *Authenticator) actFor(admin Identity, name string) (_ Identity, ok bool) {
	t := a.teams[name]
	if !admin.managesAllTeams() || !t.hasOneView() {
		return admin, false
	}
	id := admin
	id.Team = name
	if t.Scope == nil {
		id.Scope = t.whole
	}
	id = a.member(id)
	id.Limits = admin.Limits
	id.membership.sharesLimits = false
	return id, true
}
