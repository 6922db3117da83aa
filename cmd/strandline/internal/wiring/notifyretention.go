package wiring

import (
	"fmt"
	"slices"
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
	unset, blocked, deleting := db.RetentionWarningsByKind()
	add(condition.RetentionNotSet, unset...)
	add(condition.RetentionNotApplied, blocked...)
	switch w := stats.Withheld; {
	case w == nil && stats.RulesPending && len(list)+len(deleting) == 0:
		add(condition.RetentionNotApplied, "The retention rules in effect differ from this node's retention-rules. Check that all nodes are upgraded and have the same rules.")
	case w != nil && !w.Until.IsZero():
		deleting = append(slices.Clip(deleting), graceNotification(w, stats.RulesPending || len(db.Retention().Rules) > 0))
	}

	for _, text := range deleting {
		if db.RetentionConfirmed() {
			add(condition.RetentionReductionConfirmed, text+" An admin has confirmed that this is intended.")
		} else {
			add(condition.RetentionReductionPending, text+" If this is intended, run `strandline retention confirm`.")
		}
	}
	return list
}

// graceNotification names the setting that stops a change in its grace period.
func graceNotification(w *engine.Withheld, rules bool) string {
	at := w.Until.UTC().Format(time.RFC3339)
	if w.NodeDown {
		at += ", or as soon as every node is running after that time"
	}
	switch {
	case w.Incomplete:
		return fmt.Sprintf("The retention settings will delete or downsample an unknown number of samples on this node at %s. To keep them, restore the previous retention settings and reload. The server log shows why they could not be counted.", at)
	case w.OverLimit:
		return fmt.Sprintf("The retention settings will delete or downsample %d samples on this node at %s, including the oldest ones because a node exceeds retention-bytes. To keep them, restore the previous retention, retention-rules and retention-bytes and reload.", w.Samples, at)
	case w.Downsampled > 0 && w.Downsampled == w.Samples:
		return fmt.Sprintf("The retention rules will downsample %d samples on this node at %s. To keep them, remove or increase downsample-after in retention-rules and reload.", w.Samples, at)
	case rules:
		return fmt.Sprintf("The retention settings will delete or downsample %d samples on this node at %s. To keep them, restore the previous retention and retention-rules and reload.", w.Samples, at)
	}
	return fmt.Sprintf("The retention is much shorter than the age of the stored data: %d samples on this node will be deleted at %s. To keep them, set a longer retention and reload.", w.Samples, at)
}
