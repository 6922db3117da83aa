package rules

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/storedgroup"
)

// InactiveGroups returns the rules of stored groups that Groups omits, because they are paused or this node cannot
// load them. Only the name and the origin of a group and the text of its rules are set.
func (c *Catalog) InactiveGroups() (groups []GroupSpec) {
	for _, d := range c.Documents(groupKind) {
		groups = append(groups, textOf(d, func(r *storedgroup.Rule) bool { return r.Paused != nil || d.Err != nil }))
	}
	return groups
}

// invalidGroup returns a group that stands for a document which this node cannot load, so that its rules are listed
// with the error.
func invalidGroup(d *Document, defaults Defaults) GroupSpec {
	g := textOf(d, func(r *storedgroup.Rule) bool { return r.Paused == nil })
	namespace, _, _ := storedgroup.SplitID(d.ID) // d.Err has the error
	g.File = namespace
	g.Interval = cmp.Or(defaults.Interval, time.Minute)
	g.invalid = fmt.Errorf("%w because the group is invalid with the current settings: %w", auth.ErrSuspended, d.Err)
	g.untrusted = true
	return g
}

// textOf returns the selected rules of a stored group, without validating them.
func textOf(d *Document, selected func(*storedgroup.Rule) bool) GroupSpec {
	stored := storedgroup.Unmarshal("", d.Text) // A corrupt group has no name.
	g := GroupSpec{Name: stored.Name, Origin: &d.Origin}
	for _, r := range stored.Rules {
		if selected(&r) {
			g.Rules = append(g.Rules, Spec{
				Name:        r.Name(),
				Alerting:    r.Alert != "",
				Query:       string(r.Expr),
				Labels:      stored.LabelsOf(&r),
				Annotations: labels.FromMap(r.Annotations.Plain()),
			})
		}
	}
	return g
}

// ruleNames returns the sorted names of the rules of a document, including the inactive ones. d may be nil.
func ruleNames(d *Document) (names []string) {
	if d == nil {
		return nil
	}
	for _, g := range append(slices.Clip(d.Groups), textOf(d, func(*storedgroup.Rule) bool { return true })) {
		for _, r := range g.Rules {
			names = append(names, r.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// unchangedRules returns the names of the rules of d that write the same results as in its previous version, which may
// be nil. The rules that are generated for another kind than groups read each other, so they change only together.
func unchangedRules(d, previous *Document) []string {
	if previous == nil {
		return nil
	}
	if d.Kind == groupKind {
		return storedgroup.Unmarshal(d.ID, d.Text).UnchangedRules(storedgroup.Unmarshal(previous.ID, previous.Text))
	}

	names := ruleNames(d)
	if len(names) == 0 || !slices.Equal(names, ruleNames(previous)) {
		return nil
	}
	if !labels.Equal(d.Groups[0].Rules[0].Labels, previous.Groups[0].Rules[0].Labels) {
		return nil
	}
	return names
}
