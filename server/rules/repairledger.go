package rules

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/output"
	"github.com/strandline-db/strandline/server/rules/internal/repair"
	"github.com/strandline-db/strandline/server/rules/internal/repairer"
)

// This file records the live evaluations of a group for its repair.

// groupLedger is the state of the repair of a running group.
type groupLedger struct {
	*repairer.Run
	access atomic.Pointer[auth.Access] // of the last evaluation; nil while the group is suspended
}

// access returns what the group can read and write now, or why it is suspended.
func (g *group) access() (*auth.Access, error) {
	if g.spec.invalid != nil {
		return nil, g.spec.invalid
	}
	access, err := g.o.accessOf(g.spec.Origin)
	if err != nil {
		return nil, err
	}
	return g.spec.confine(access), nil
}

// openLedger starts the ledger at the group's next slot, if it has results that can be repaired.
func (g *group) openLedger(ctx context.Context) {
	access, _ := g.access()
	definitions := g.spec.definitions(access)
	if g.o.Arrivals == nil || g.o.Store == nil || g.o.RepairWindow == 0 || len(definitions) == 0 {
		return
	}

	saved := repairer.Load(g.o.Store, g.spec.id())
	ledger := repair.NewLedger(g.spec.schedule(), g.o.RepairWindow, definitions, saved, g.next.UnixMilli(), g.o.Clock.Now().UnixMilli())
	l := &groupLedger{Run: repairer.NewRun(ctx, ledger, g.prepareRepair, g.log)}
	l.access.Store(access)
	g.ledger.Store(l)
}

// describeAccess returns the parts of an access that determine the results of rules. It is empty if access is nil.
func describeAccess(access *auth.Access) string {
	if access == nil {
		return ""
	}
	return fmt.Sprintf("%q %q %q", access.Reads, access.Owns, access.ResultLabel())
}

// definitions identifies each recording rule.
func (g *GroupSpec) definitions(access *auth.Access) (list []repair.Definition) {
	group := fmt.Sprintf("%d %d %d %s", g.Interval, g.Offset, g.Limit, describeAccess(access))
	for _, r := range g.Rules {
		if r.Alerting {
			continue
		}

		digest := fmt.Appendf(nil, "%s %q %q %q %s", group, r.Name, r.Query, r.withOwnResults, r.Labels)
		metric := fmt.Appendf(nil, "%q %q %q", g.party(), r.Name, r.Labels.Get("slo")) // All SLOs record the same metrics.
		layout := fmt.Appendf(nil, "%s %s %s", metric, group, r.Labels)
		list = append(list, repair.Definition{Digest: xxhash.Sum64(digest), Metric: xxhash.Sum64(metric), Layout: xxhash.Sum64(layout)})
	}
	return list
}

// beginIteration records that the evaluation of a slot begins.
func (g *group) beginIteration(ts time.Time, access *auth.Access) {
	l := g.ledger.Load()
	if l == nil {
		return
	}
	if describeAccess(l.access.Load()) != describeAccess(access) {
		l.Define(g.spec.definitions(access), ts.UnixMilli(), g.o.Clock.Now().UnixMilli())
	}
	l.access.Store(access)
	l.Begin(ts.UnixMilli(), g.o.Clock.Now().UnixMilli())
}

// endIteration records that all rules have been evaluated.
func (g *group) endIteration() {
	l := g.ledger.Load()
	if l == nil {
		return
	}

	lacksResults := func(r *rule) bool { return r.alerts == nil && (r.awaitsInput || isOutage(r.outcome().err)) }
	failed := l.access.Load() != nil && slices.ContainsFunc(g.rules, lacksResults)
	l.End(failed, g.o.Clock.Now().UnixMilli())
}

// noteNewSeries records the series that a recording rule is about to write, and has not written last time.
func (g *group) noteNewSeries(r *rule, v *output.Results) {
	l := g.ledger.Load()
	if l == nil {
		return
	}
	l.AddSeries(r.recordingIndex, r.wrote.NewHashes(v), v.Len())
}

// repairFrom returns the time of the first result that awaits its repair, or the zero time.
func (g *group) repairFrom() time.Time {
	if l := g.ledger.Load(); l != nil {
		if slot := l.Pending(); slot != 0 {
			return time.UnixMilli(slot).Add(-g.spec.Offset).UTC()
		}
	}
	return time.Time{}
}

// unrepairableNote is the warning of a recording rule that a repair has skipped.
const unrepairableNote = "The results of this rule are not repaired after late samples, because it reads its own output or that of a later rule. " +
	"Move it after the rules that it reads."

// repairWarnings returns a warning if the last repair has skipped a rule.
func (g *group) repairWarnings(r *rule) []string {
	l := g.ledger.Load()
	if l != nil && r.alerts == nil && l.IsOrderDependent(r.recordingIndex) {
		return []string{unrepairableNote}
	}
	return nil
}
