package rules

import (
	"encoding/json"

	"github.com/prometheus/prometheus/model/labels"
)

// InactiveGroups returns the rules of stored groups that Groups omits, because they are paused or this node cannot
// load them. Only the name and the origin of a group and the text of its rules are set.
func (c *Catalog) InactiveGroups() (groups []GroupSpec) {
	for _, d := range c.Documents(groupKind) {
		var stored storedGroup
		_ = json.Unmarshal(d.Text, &stored) // The error is in d.Err.
		g := GroupSpec{Name: stored.Name, Origin: &d.Origin}
		for _, r := range stored.Rules {
			if r.Paused != nil || d.Err != nil {
				g.Rules = append(g.Rules, Spec{Name: string(r.Record + r.Alert), Query: string(r.Expr),
					Labels: merge(stored.Labels.plain(), r.Labels.plain()), Annotations: labels.FromMap(r.Annotations.plain())})
			}
		}
		groups = append(groups, g)
	}
	return groups
}
