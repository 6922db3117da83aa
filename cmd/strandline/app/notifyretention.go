package app

import (
	"fmt"
	"time"

	"github.com/strandline-db/strandline/engine"
)

// retentionNotifications reports retention settings that are missing, disputed or not in effect yet.
func retentionNotifications(db *engine.DB, stats *engine.Stats, add notifyFunc) {
	warnings := db.RetentionWarnings()
	for _, w := range warnings {
		add(w, time.Now())
	}
	switch w := stats.Withheld; {
	case w == nil && stats.RulesPending && len(warnings) == 0:
		add("The retention rules in effect differ from this node's retention-rules. Check that all nodes are upgraded and have the same rules.", time.Now())
	case w != nil && !w.Until.IsZero():
		add(graceNotification(w, stats.RulesPending || len(db.Retention().Rules) > 0), time.Now())
	}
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
