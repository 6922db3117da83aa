package auth

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Team defines a team to which credentials refer by name.
type Team struct {
	Name string
	// ID identifies the team in stored work, in labels and in responses, so that Name can change. The default is Name.
	ID string
	// Scope has the series that the team owns. If it is nil, each credential has its own scope.
	Scope *scope.Scope
	// AlsoReads has further series that the team can only read. It requires Scope.
	AlsoReads *scope.Scope
	// Limits apply to the team's credentials together, and separately to its stored rules.
	Limits quota.Limits
	// Everything confirms that a team without a Scope is meant to have all series.
	Everything bool
	// Removed confirms that the team no longer exists, although it has stored work. No credential may refer to it.
	Removed bool
}

type selector = []*labels.Matcher

// team is a Team with what follows from its credentials and from the other teams. A team that only credentials name
// has one too, and so have the credentials without a team. Its Name is the ID. Only original changes after addTeams has returned.
type team struct {
	Team
	isListed    bool // in Options.Teams
	tenantLabel string
	editors     []Identity // the credentials that can store rules, with the scopes in effect
	// whole is the scope of the team's rules. Unless Team.Scope defines it, it is the union of the editors' scopes.
	whole *scope.Scope
	// widest is like whole, but ignores the editors without a scope, whose results get no label.
	widest *scope.Scope
	// uniform means that whole is defined, or that all editors have it.
	uniform bool
	// own and shared are the selectors of the team. It only reads the shared ones, which start with those of AlsoReads.
	// They apply to requests. Stored work has its own division; see decision.
	own, shared []selector
	// changes are the selectors of its definition, or of the credentials that can change something.
	changes []selector
	// ownedByOthers are the shared selectors that another team owns.
	ownedByOthers []selector
	all           map[string]*team // Authenticator.teams
	// listers has the teams that own or share each selector, by its text. All teams use the same map.
	listers  map[string][]*team
	hasTeams bool // any team is configured, so that series can have TeamLabel
	// original is the scope that all editors once had, if it must keep the team's name as its value of TeamLabel although
	// it no longer contains widest. It is usually nil.
	original atomic.Pointer[scope.Scope]
}

// selectorsOf returns all selectors in a scope.
func selectorsOf(s *scope.Scope) []selector { return slices.Concat(s.Unions()...) }

// anyOf returns the scope of a list of selectors that is not empty.
func anyOf(selectors []selector) *scope.Scope { return scope.New(selectors[0], selectors[1:]...) }

func selectorText(s selector) string { return scope.New(s).String() }

// addTeams connects the credentials in a.known to their teams, and gives them their effective scopes.
func (a *Authenticator) addTeams(o *Options) error {
	a.teams = map[string]*team{"": {tenantLabel: o.TenantLabel}}
	errs := a.defineTeams(o)
	listsTeams := len(a.teams) > 1
	for key, id := range a.known {
		id.Team = a.TeamID(id.Team)
		a.known[key] = id

		t := a.teams[id.Team]
		teamHasScope := t != nil && (t.Scope != nil || t.Everything)
		switch {
		case a.removedTeams[id.Team]:
			errs = append(errs, fmt.Errorf("%s belongs to the removed team %q; delete it, or change its team", id.credential(), id.Team))
		case t == nil && id.Scope == nil && listsTeams: // A typing error must not grant access to all series.
			errs = append(errs, fmt.Errorf("%s has no scope, and its team %q is not listed in teams", id.credential(), id.Team))
		case id.Team != "" && !teamHasScope && id.Scope == nil && !id.everything: // Nor must an omission.
			errs = append(errs, fmt.Errorf("%s belongs to the team %q, which has no scope; set the team's scope in teams, "+
				"or grant access to all series with `scope: everything`", id.credential(), id.Team))
		}
	}

	members := map[string][]Identity{}
	for _, id := range a.known {
		if a.teams[id.Team] == nil {
			a.teams[id.Team] = &team{Team: Team{Name: id.Team}, tenantLabel: o.TenantLabel}
		}
		members[id.Team] = append(members[id.Team], id)
	}

	a.divideSelectors()
	for _, t := range a.teams {
		t.all = a.teams
		t.hasTeams = a.HasTeams()
		t.findScope(members[t.Name])
	}

	a.operator = a.teams[""].newAccess(nil, nil)
	a.operator.Caller = nil
	a.operator.guardsLabel = false
	for key, id := range a.known {
		id = a.member(id)
		if id.membership.listed != nil && id.Scope.IsEmpty() {
			errs = append(errs, fmt.Errorf("the scope of %s is outside that of its team %q", id.credential(), id.Team))
		}
		a.known[key] = id
	}
	slices.SortFunc(errs, func(x, y error) int { return strings.Compare(x.Error(), y.Error()) })
	errs = slices.CompactFunc(errs, func(x, y error) bool { return x.Error() == y.Error() }) // A file can have several tokens.
	return errors.Join(errs...)
}

// HasTeams reports whether any team is defined, even as removed, or named by a credential.
func (a *Authenticator) HasTeams() bool { return a != nil && len(a.teams)+len(a.removedTeams) > 1 }

// claim is a selector in the scope of a team.
type claim struct {
	selector
	text, team string
	strength   int
}

// The strengths of a claim. Of several teams that list a selector, the one with the strongest claim owns it.
const (
	claimToRead = iota // only credentials that can change nothing list it
	claimOfCredential
	claimOfDefinition
)

// listClaims returns the strongest claim of each team to each of its selectors, sorted by team.
func (a *Authenticator) listClaims() []claim {
	var claims []claim
	add := func(team string, s *scope.Scope, strength int) {
		for _, ms := range selectorsOf(s) {
			claims = append(claims, claim{ms, selectorText(ms), team, strength})
		}
	}
	for name, t := range a.teams {
		add(name, t.Scope, claimOfDefinition)
	}
	for _, id := range a.known {
		switch {
		case id.Team == "" || a.teams[id.Team].Scope != nil:
		case id.Role == Read:
			add(id.Team, id.Scope, claimToRead)
		default:
			add(id.Team, id.Scope, claimOfCredential)
		}
	}
	slices.SortFunc(claims, func(x, y claim) int {
		return cmp.Or(strings.Compare(x.team, y.team), strings.Compare(x.text, y.text), y.strength-x.strength)
	})
	return slices.CompactFunc(claims, func(x, y claim) bool { return x.team == y.team && x.text == y.text })
}

// divideSelectors decides which selectors each team owns. None owns a selector to which several have the same claim.
func (a *Authenticator) divideSelectors() {
	claims := a.listClaims()
	owners := ownersOf(claims)
	for _, t := range a.teams {
		t.shared = selectorsOf(t.AlsoReads)
	}

	a.claims = map[string][]string{}
	for _, c := range claims {
		t := a.teams[c.team]
		if c.strength > claimToRead {
			t.changes = append(t.changes, c.selector)
		}

		owner := owners[c.text]
		if owner == c.team {
			t.own = append(t.own, c.selector)
			continue
		}
		t.shared = append(t.shared, c.selector)
		if owner != "" {
			t.ownedByOthers = append(t.ownedByOthers, c.selector)
		}
		if c.strength > claimToRead {
			a.claims[c.text] = append(a.claims[c.text], c.team)
		}
	}

	listers := map[string][]*team{}
	for _, t := range a.teams {
		t.listers = listers
		for _, ms := range slices.Concat(t.own, t.shared) {
			text := selectorText(ms)
			listers[text] = append(listers[text], t)
		}
	}
}

// disputed returns the shared selectors that are not in AlsoReads. Another team has at least the same claim to them.
func (t *team) disputed() []selector { return t.shared[len(selectorsOf(t.AlsoReads)):] }

// ownersOf returns the team whose claim to each selector is stronger than all others, or "", by the text of the selector.
func ownersOf(claims []claim) map[string]string {
	owners := map[string]string{}
	strongest := map[string]int{}
	for _, c := range claims {
		strength, isClaimed := strongest[c.text]
		if !isClaimed || c.strength > strength {
			owners[c.text] = c.team
			strongest[c.text] = c.strength
		} else if c.strength == strength {
			owners[c.text] = ""
		}
	}
	return owners
}

// SharedSelectors returns the selectors that are in the scope of several teams, with the names of the teams that
// therefore do not own them.
func (a *Authenticator) SharedSelectors() map[string][]string { return maps.Clone(a.claims) }

// DividedTeams returns the sorted names of the teams without a definition in which an editor has its own value of TeamLabel.
func (a *Authenticator) DividedTeams() (names []string) {
	for name, t := range a.teams {
		hasOwnValue := func(id Identity) bool { return id.Scope != nil && t.resultLabels(id.Scope).Get(TeamLabel) != name }
		if t.Scope == nil && slices.ContainsFunc(t.editors, hasOwnValue) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// findScope sets the editors of the team, and the scope of its rules.
func (t *team) findScope(members []Identity) {
	if t.Scope != nil {
		t.whole = anyOf(slices.Concat(selectorsOf(t.Scope), selectorsOf(t.AlsoReads)))
	}
	for _, id := range members {
		if id.Role.Allows(Editor) {
			id.Scope = t.whole.Narrow(id.Scope)
			t.editors = append(t.editors, id)
		}
	}
	t.uniform = t.Scope != nil
	t.widest = t.whole
	if t.uniform || len(t.editors) == 0 || t.Name == "" {
		return
	}
	first := t.editors[0].Scope
	t.uniform = !slices.ContainsFunc(t.editors, func(id Identity) bool { return id.Scope.String() != first.String() })
	if t.uniform {
		t.whole = first
		t.widest = first
		return
	}
	var all []selector
	for _, id := range t.editors {
		all = append(all, selectorsOf(id.Scope)...)
	}
	t.widest = anyOf(all) // The editors differ, so at least one has a scope.
	if !slices.ContainsFunc(t.editors, func(id Identity) bool { return id.Scope == nil }) {
		t.whole = t.widest
	}
}

// membership is what a credential can do as a member of its team.
type membership struct {
	team         *team
	listed       *scope.Scope // the credential's own scope, if that narrows the scope of a defined team
	writes       *scope.Scope
	results      resultScopes // while team.original is nil
	sharesLimits bool         // it has no limits of its own, and is charged to the team
}

// resultScopes are the scopes of a credential that depend on TeamLabel.
type resultScopes struct {
	reads, owns, silences *scope.Scope
	label                 string // the value of TeamLabel that it reads
}

func (t *team) resultScopes(id Identity) resultScopes {
	if !t.hasTeams { // No series can have TeamLabel.
		return resultScopes{reads: id.Scope, owns: id.Scope, silences: id.Scope}
	}
	results := t.resultLabels(id.Scope)
	if original := t.original.Load(); original != nil && !id.Role.Allows(Editor) && id.Scope.Contains(original) {
		results = t.resultLabels(original)
	}
	return resultScopes{
		reads:    t.withResults(id.Scope, nil, results),
		owns:     t.withResults(id.Scope, t.shared, results),
		silences: t.withResults(id.Scope, t.ownedByOthers, results),
		label:    results.Get(TeamLabel),
	}
}

// resultScopes requires a membership.
func (i Identity) resultScopes() resultScopes {
	if t := i.membership.team; t.original.Load() != nil {
		return t.resultScopes(i)
	}
	return i.membership.results
}

// member returns a credential with the scopes and limits that it has in its team.
func (a *Authenticator) member(id Identity) Identity {
	t := a.teams[id.Team]
	m := &membership{team: t, writes: t.Scope.Narrow(id.Scope).Narrow(t.outsideAlsoReads(id.Scope))}
	if t.Scope != nil {
		m.listed = id.Scope
		id.Scope = t.whole.Narrow(id.Scope)
	}
	m.results = t.resultScopes(id)
	m.sharesLimits = id.Limits == quota.Limits{} && t.Limits != quota.Limits{}
	id.Limits = id.Limits.WithDefaults(t.Limits)
	id.membership = m
	return id
}

// caller returns the account that the team's credentials share.
func (t *team) caller() *quota.Caller {
	return &quota.Caller{ID: entryOf("team", t.Name, ""), Name: "team:" + t.Name, Limits: t.Limits}
}

// ruleLimits returns the account of the team's stored rules, which its senders cannot use up. Without limits of the
// team, a rule can read as many samples as a query of the least restricted editor.
func (t *team) ruleLimits() *quota.Caller {
	c := &quota.Caller{ID: entryOf("rules", t.Name, ""), Name: "rules:" + t.Name, Limits: t.Limits}
	if t.Limits != (quota.Limits{}) {
		return c
	}
	for _, id := range t.editors {
		switch {
		case t.Name == "" && id.Role == Admin: // the rules of an admin without a team are the operator's
		case id.Limits.QuerySamples == 0:
			c.Limits.QuerySamples = 0
			return c
		default:
			c.Limits.QuerySamples = max(c.Limits.QuerySamples, id.Limits.QuerySamples)
		}
	}
	return c
}

// TeamScopes returns the selectors of each team that has any, including that of the results with TeamLabel.
func (a *Authenticator) TeamScopes() map[string][][]*labels.Matcher {
	scopes := map[string][][]*labels.Matcher{}
	for name, t := range a.teams {
		selectors := slices.Concat(t.own, t.disputed())
		if len(selectors) > 0 {
			scopes[name] = append(selectors, selector{equal(TeamLabel, name)})
		}
	}
	return scopes
}

// AccessSettings returns a description of each team's scope and of each credential's, which must be equal on all
// nodes of a cluster. The keys are those of TeamSetting and Identity.AccessSetting. It contains no secrets.
func (a *Authenticator) AccessSettings() map[string]string {
	lines := map[string][]string{}
	for _, id := range a.known {
		key := id.AccessSetting()
		lines[key] = append(lines[key], fmt.Sprintf("%q %s", id.Team, id.Scope))
	}
	for name, t := range a.teams {
		key := TeamSetting(name)
		lines[key] = []string{fmt.Sprint(t.uniform, " ", t.whole)}
		for _, ms := range t.shared {
			lines[key] = append(lines[key], selectorText(ms))
		}
	}
	settings := map[string]string{}
	for key, list := range lines {
		slices.Sort(list)
		settings[key] = strings.Join(slices.Compact(list), "\n")
	}
	return settings
}

// TeamSetting returns the key of a team in AccessSettings.
func TeamSetting(team string) string { return fmt.Sprintf("team %q", team) }

// AccessSetting returns the key of the caller's credential in AccessSettings.
func (i Identity) AccessSetting() string { return i.credential() }

// credential describes the user, token or mapping of an identity.
func (i Identity) credential() string {
	if i.source == local {
		return fmt.Sprintf("user or token %q", i.Name)
	}
	return "mapping " + i.mapping
}
