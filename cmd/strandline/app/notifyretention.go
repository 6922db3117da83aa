package app

import (
	"fmt"
	"time"

	"github.com/strandline-db/strandline/engine"
)

// retentionNotifications reports retention changes that are not in effect yet.
func retentionNotifications(env *environment, stats *engine.Stats, add notifyFunc) {
	switch w := stats.Withheld; {
	case w == nil && stats.RulesPending:
		add("The retention rules in effect differ from this node's retention-rules. Check that all nodes are upgraded and have the same rules.", time.Now())
	case w == nil || w.Until.IsZero():
	case stats.RulesPending:
		add(fmt.Sprintf("The changed retention rules will delete or downsample %d samples at %s. To keep them, restore the previous retention-rules and reload.",
			w.Samples, w.Until.UTC().Format(time.RFC3339)), time.Now())
	default:
		add(fmt.Sprintf("The retention, %s, is much shorter than the age of the stored data: %d samples will be deleted at %s. To keep them, increase the retention and restart.",
			env.cfg.Retention, w.Samples, w.Until.UTC().Format(time.RFC3339)), time.Now())
	}
}
