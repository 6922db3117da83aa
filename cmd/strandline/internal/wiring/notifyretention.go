package wiring

import (
	"fmt"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/engine"
)

// retentionProblems reports retention settings that are missing, disputed or not in effect yet.
func retentionProblems(db *engine.DB, stats *engine.Stats) (list []condition.Problem) {
	add := func(c *condition.Condition, texts ...string) {
		for _, text := range texts {
			list = append(list, c.Problem(text, time.Now()))
		}
	}
	unset, blocked := db.RetentionWarningsByKind()
	add(condition.RetentionNotSet, unset...)
	add(condition.RetentionNotApplied, blocked...)

	switch {
	case stats.Withheld != nil:
		add(condition.RetentionReductionPending, withheldNotification(stats.Withheld))
	case stats.RulesPending && len(list) == 0:
		add(condition.RetentionNotApplied, "The retention rules in effect differ from this node's retention-rules. Check that all nodes are upgraded and have the same rules.")
	}
	return list
}

// withheldNotification describes a deletion that waits for a confirmation, and how to cancel or confirm it.
func withheldNotification(w *engine.Withheld) string {
	const confirm = " If the deletion is intended, run `strandline retention confirm`."
	if w.Overdue && !w.Incomplete {
		return fmt.Sprintf("At least %d samples on this node are overdue for deletion or downsampling after a restore, a downtime or a jump of the clock, "+
			"so no samples expire by age. To keep them, correct the clock, or set a longer retention and reload.", w.Samples) + confirm
	}

	var effect string
	switch {
	case w.Incomplete:
		effect = "delete or downsample an unknown number of samples on this node; the server log shows why they could not be counted"
	case w.Samples == 0 && !w.OverLimit:
		effect = "delete samples within minutes (6m is six minutes, and six months are 180d)"
	case w.OverLimit:
		effect = fmt.Sprintf("delete or downsample about %d samples on this node, including the oldest ones because a node exceeds retention-bytes", w.Samples)
	case w.Downsampled == 0:
		effect = fmt.Sprintf("delete %d samples on this node", w.Samples)
	default:
		effect = fmt.Sprintf("delete %d and downsample %d samples on this node", w.Samples-w.Downsampled, w.Downsampled)
	}
	return "The retention settings are not in effect, because they would " + effect + ". To keep the samples, restore the previous settings and reload." + confirm
}
