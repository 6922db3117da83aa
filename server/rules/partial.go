package rules

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/server/internal/alerttemplate"
	"github.com/strandline-db/strandline/server/rules/internal/monotone"
	"github.com/strandline-db/strandline/server/rules/internal/targets"
)

// Partial gives access to the available shards while others have no quorum. Alerts that missing series cannot make
// wrong are then evaluated with it. They can start to fire, but do not resolve. Recording rules are not evaluated.
type Partial struct {
	// Active reports whether some shards are unavailable. It must not block.
	Active func() bool
	// Query omits every series whose samples may be incomplete. It may evaluate at a slightly earlier time.
	Query QueryFunc
	// Appender rejects the series of the unavailable shards without waiting.
	Appender Appender
}

// IsComplete reports whether a series has all its samples up to a time, which Partial.Query requires. times has its latest
// timestamps in ascending order. All times are in milliseconds.
func IsComplete(times []int64, end int64) bool {
	timeline := targets.TimelineOf(times)
	return timeline.IsCompleteAt(time.UnixMilli(end))
}

// partialAnnotation is added to the alerts of a partial evaluation. Its value, partialNote, is also a warning of the rule.
const (
	partialAnnotation = "partial_data"
	partialNote       = "Some shards are unavailable. Until they return, alerts do not resolve, and their values may be inexact."
)

// toleratesMissingSeries reports whether missing series can only remove alerts of a rule. They can change the value of
// an alert, so its labels must not depend on that, or on another query.
func toleratesMissingSeries(expr parser.Expr, templates labels.Labels) bool {
	return monotone.Holds(expr) && len(alerttemplate.LabelWarnings("", templates)) == 0
}

// evaluatesPartially reports whether a rule is evaluated on the available shards after a failed Node.Sync. A rule that
// reads the results of its team is not, because another expression replaces the one that was analyzed.
func (g *group) evaluatesPartially(r *rule) bool {
	return r.spec.toleratesMissing && r.spec.withOwnResults == "" && g.o.Partial != nil && g.o.Partial.Active()
}
