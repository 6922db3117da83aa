package backfill

import (
	"fmt"
	"slices"
	"strings"
)

// checkOutdated warns if a backfill has kept results that differ from the current rule.
func (j *job) checkOutdated() {
	outdated := j.plan.findOutdated()
	i := slices.IndexFunc(outdated, (*plannedRule).differs)
	if i < 0 {
		return
	}
	var names []string
	for _, r := range outdated {
		if !slices.Contains(names, r.spec.Name) {
			names = append(names, r.spec.Name)
		}
	}
	j.warn("outdated", fmt.Sprintf("stored results of %s differ from the current rule, for example at %s, and were kept; "+
		"to replace them, recompute the history of %.500s", outdated[i].spec.Name, formatTime(outdated[i].outdated), strings.Join(names, ", ")))
}

// findOutdated returns the rules whose stored results differ, and those that read them directly or indirectly.
func (p *plan) findOutdated() []*plannedRule {
	isOutdated := func(r *plannedRule) bool { return r.differs() || r.outdatedInput != nil }
	for changed := true; changed; { // A cycle requires several passes.
		changed = false
		for _, r := range p.sorted {
			if i := slices.IndexFunc(r.inputs, isOutdated); i >= 0 && r.outdatedInput == nil {
				r.outdatedInput = r.inputs[i]
				changed = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(p.sorted), func(r *plannedRule) bool { return !isOutdated(r) })
}
