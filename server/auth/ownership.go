package auth

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/model/scope"
)

// This file records how other teams affect the labels of a rule's results. That is decided when the rule is created and
// stored in Owner.Ownership, so evaluation never reads the settings of another team. See ../rules/FORMAT.md.

// decision is the ownership of the results of some rules. It does not contain the names of other teams.
type decision struct {
	// Rules are the names of the rules. The last decision of an owner has none, and applies to all other rules.
	Rules []string `json:"rules,omitempty"`
	// Own and Shared divide the team's selectors, except for Team.AlsoReads. It only reads the shared ones.
	Own    selectorList `json:"own,omitempty"`
	Shared selectorList `json:"shared,omitempty"`
	// Foreign are the selectors with which other teams can change series.
	Foreign   selectorList `json:"foreign,omitempty"`
	Neighbors []neighbor   `json:"neighbors,omitempty"`
}

// selectorList is encoded as a JSON array of PromQL selectors.
type selectorList []selector

// MarshalJSON implements json.Marshaler.
func (list selectorList) MarshalJSON() ([]byte, error) {
	texts := make([]string, len(list))
	for i, s := range list {
		texts[i] = selectorText(s)
	}
	return json.Marshal(texts)
}

// UnmarshalJSON implements json.Unmarshaler.
func (list *selectorList) UnmarshalJSON(data []byte) error {
	var texts []string
	if err := json.Unmarshal(data, &texts); err != nil || len(texts) == 0 {
		return err
	}
	parsed, err := scope.Parse(texts)
	*list = selectorsOf(parsed)
	return err
}

// sortedSelectors returns the selectors in their canonical order, without duplicates.
func sortedSelectors(selectors []selector) selectorList {
	if len(selectors) == 0 {
		return nil
	}
	return selectorsOf(anyOf(selectors))
}

func encode[T decision | []decision | neighbor](value T) string {
	text, _ := json.Marshal(value) // These types contain only strings.
	return string(text)
}

func decodeOwnership(text string) (decisions []decision, _ error) {
	if err := json.Unmarshal([]byte(text), &decisions); err != nil {
		return nil, err
	}
	if len(decisions) == 0 {
		return nil, errors.New("the list is empty")
	}
	return decisions, nil
}

// decide returns the decision for a new rule that has the scope s.
func (t *team) decide(s *scope.Scope) decision {
	d := t.decideForUnrecorded(s)
	read := t.readByPeers()
	d.Own = without(d.Own, read)
	d.Shared = sortedSelectors(slices.Concat(d.Shared, read))
	return d
}

// decideForUnrecorded returns the decision with which releases without Owner.Ownership evaluate a rule that has the scope
// s. It omits the selectors of other teams that cannot affect the rule.
func (t *team) decideForUnrecorded(s *scope.Scope) decision {
	owned := s
	if t.widest != nil && t.widest.Contains(s) { // A member with a wider scope can take the rule over.
		owned = t.widest
	}
	isUnrelated := func(other selector) bool { return !t.mayOwn(owned, other) }
	related := func(selectors []selector) selectorList {
		return sortedSelectors(slices.DeleteFunc(slices.Clone(selectors), isUnrelated))
	}
	ambiguous := t.ambiguousLabels(s.Narrow(owned))
	var foreign []selector
	neighbors := map[string]neighbor{}
	for _, other := range t.others() {
		for _, ms := range other.changes {
			if !isUnrelated(ms) || slices.ContainsFunc(ambiguous, func(label string) bool { return names(ms, label) }) {
				foreign = append(foreign, ms)
			}
		}
		n := neighbor{Selectors: related(slices.Concat(other.own, other.shared))}
		if t.Scope == nil && other.Scope == nil {
			n.Tolerated = related(other.own)
		}
		if len(n.Selectors) > 0 && len(other.changes) > 0 { // A team that only reads expects to see the results of others.
			neighbors[encode(n)] = n
		}
	}
	d := decision{Own: sortedSelectors(t.own), Shared: sortedSelectors(t.disputed()), Foreign: sortedSelectors(foreign)}
	for _, key := range slices.Sorted(maps.Keys(neighbors)) {
		d.Neighbors = append(d.Neighbors, neighbors[key])
	}
	return d
}

// mayOwn reports whether a series can match a selector and also be in the part of s that the team does not only read.
func (t *team) mayOwn(s *scope.Scope, other selector) bool {
	for _, union := range s.Unions() {
		own := without(union, selectorsOf(t.AlsoReads))
		if !slices.ContainsFunc(own, func(ms selector) bool { return !areDisjoint(ms, other) }) {
			return false
		}
	}
	return true
}

// ambiguousLabels returns the labels that only some of the team's selectors in s depend on. See Access.isForeign.
func (t *team) ambiguousLabels(s *scope.Scope) (ambiguous []string) {
	for _, union := range s.Unions() {
		own := without(union, selectorsOf(t.AlsoReads))
		for _, m := range slices.Concat(own...) {
			if slices.ContainsFunc(own, func(ms selector) bool { return !names(ms, m.Name) }) {
				ambiguous = append(ambiguous, m.Name)
			}
		}
	}
	return ambiguous
}

// readByPeers returns the selectors of a team without a definition that another team also lists. The settings do not
// state that the team owns them. It ignores a team that reads all of its selectors, and so expects to see its results.
func (t *team) readByPeers() (read []selector) {
	if t.Scope != nil {
		return nil
	}

	for _, own := range t.own {
		readsOnlySome := func(other *team) bool { return len(without(t.own, slices.Concat(other.own, other.shared))) > 0 }
		if slices.ContainsFunc(t.listers[selectorText(own)], readsOnlySome) {
			read = append(read, own)
		}
	}
	return sortedSelectors(read)
}

// following returns d for the selectors that the team has now. current decides those that the team has added.
func (d decision) following(current decision) decision {
	all := sortedSelectors(slices.Concat(current.Own, current.Shared))
	d.Own = without(without(all, d.Shared), without(current.Shared, d.Own))
	d.Shared = without(all, d.Own)
	return d
}

// decisionsOf returns the decisions of stored work that has the scope s. There is at least one.
func (t *team) decisionsOf(o *Owner, s *scope.Scope) ([]decision, error) {
	if o.Ownership == "" {
		return []decision{t.decideForUnrecorded(s)}, nil
	}
	decisions, err := decodeOwnership(o.Ownership)
	current := t.decide(s)
	for i, d := range decisions {
		decisions[i] = d.following(current)
	}
	return decisions, err
}

// record sets the fields of new work that derive from the settings. s is the scope of the work.
func (t *team) record(o *Owner, s *scope.Scope) {
	o.Listed = t.isListed
	if t.Name != "" && s != nil {
		o.Ownership = encode([]decision{t.decide(s)})
	}
}

// Succeeding returns the owner of a rule group that replaces one with the owner previous. The rules with the given names,
// which the previous version has, keep the labels of their results. The ownership of other rules is decided now. Both
// owners may be nil.
func (o *Owner) Succeeding(request context.Context, previous *Owner, rules []string) *Owner {
	m := Of(request).membership
	if o == nil || previous == nil || m == nil || m.team.all[o.Author.Team] == nil {
		return o
	}
	t := m.team.all[o.Author.Team]
	now, err := t.access(o)
	if err != nil || now.ownership == "" {
		return o
	}
	before, err := t.access(previous)
	if err != nil || before.ownership == "" {
		return o
	}
	current := t.decide(now.Scope)
	earlier, _ := decodeOwnership(before.ownership) // access has encoded it.
	var decisions []decision
	remaining := slices.Clone(rules)
	for i, d := range earlier {
		applies := func(rule string) bool { return i == len(earlier)-1 || slices.Contains(earlier[i].Rules, rule) }
		d.Rules = nil
		if encode(d) != encode(current) {
			d.Rules = slices.DeleteFunc(slices.Clone(remaining), func(rule string) bool { return !applies(rule) })
		}
		if len(d.Rules) > 0 {
			decisions = append(decisions, d)
		}
		remaining = slices.DeleteFunc(remaining, applies)
	}
	next := *o
	next.Ownership = encode(append(decisions, current))
	return &next
}

// UpdatedOwner returns an owner with the facts that its record lacks, because an earlier release has stored it or its
// team's own settings have changed. Both owners have the same access until the settings change, so the caller must
// store the result before that. It returns o itself if nothing is missing. a and o may be nil.
func (a *Authenticator) UpdatedOwner(o *Owner) *Owner {
	if a == nil || o == nil || o.Author.Team == "" {
		return o
	}
	access, err := a.AccessOf(o)
	if err != nil {
		return o
	}
	next := *o
	next.Listed = o.Listed || a.teams[o.Author.Team].isListed
	if access.ownership != "" {
		next.Ownership = access.ownership
	}
	if next == *o {
		return o
	}
	return &next
}

// others returns the other teams, sorted by name.
func (t *team) others() (others []*team) {
	for name, other := range t.all {
		if name != "" && other != t {
			others = append(others, other)
		}
	}
	slices.SortFunc(others, func(x, y *team) int { return strings.Compare(x.Name, y.Name) })
	return others
}
