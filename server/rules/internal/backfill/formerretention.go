package backfill

import (
	"context"
	"slices"
)

// The store records that retention rules have been in effect, but not which samples a former rule has deleted. A recomputation
// cannot determine which results to keep, so it warns before it writes any.

const formerRetentionWarning = "retention rules are or were in effect: if a rule that has since been removed or changed " +
	"deleted some of the input series, the new results for that period are computed from the remaining ones; " +
	"check the large changes in the preview, and choose a start after any such period"

// checkFormerRetention warns if a recomputation can read series from which a former retention rule has deleted samples.
func (j *job) checkFormerRetention(ctx context.Context) {
	if !j.recompute || j.HasHadRetentionRules == nil {
		return
	}

	readsSeries := slices.ContainsFunc(j.plan.groups, func(g *plannedGroup) bool {
		return slices.ContainsFunc(g.rules, func(r *plannedRule) bool { return len(r.selectors) > 0 })
	})
	if readsSeries && j.HasHadRetentionRules(ctx) {
		j.warn("former retention", formerRetentionWarning)
	}
}

// makesPartial reports whether a warning results in the state Partial. formerRetentionWarning does not, because no
// recomputation could ever succeed in a store with retention rules.
func makesPartial(warning string) bool { return warning != formerRetentionWarning }
