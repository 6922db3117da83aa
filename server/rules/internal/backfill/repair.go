package backfill

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/server/rules/internal/repair"
	"github.com/strandline-db/strandline/server/rules/internal/schedule"
	"github.com/strandline-db/strandline/shard/model"
)

// A repair is a recomputation of recent results, usually with the definition that has computed them. Live evaluation has seen
// no more than the samples that are stored now, so it has fewer obstacles, and can also withdraw a result.

const (
	// maxExactRange is the longest range whose start must not have expired. A longer one, such as that of an SLO, can exceed the
	// retention in live evaluation too.
	maxExactRange = 6 * time.Hour
	// maxRepairWrite is the number of samples at which a repair ends a write. Corrections must fit in the buffers of forwarding.
	maxRepairWrite = 10_000
)

// Repair selects the slots of a group to recompute. Live evaluation must have finished them.
type Repair struct {
	Group    Group         // its Live is not used
	Part     repair.Part   // its slots can be those of an earlier group with the same rules
	Rules    []repair.Rule // one per rule of Group
	Missed   []repair.Span // sorted; the slots that live evaluation may have missed, also outside Part
	Client   string        // in the budget of reads; the default is Client
	Appender Appender
}

// finishedSlots is the LiveGroup of a Repair.
type finishedSlots struct{ *Repair }

// Slot implements LiveGroup.
func (s finishedSlots) Slot(t time.Time) time.Time {
	return schedule.Slots{Origin: time.UnixMilli(s.Part.Slot), Interval: s.Group.Interval}.At(t)
}

// NextSlot implements LiveGroup.
func (s finishedSlots) NextSlot(context.Context) time.Time {
	return time.UnixMilli(s.Part.To).Add(s.Group.Interval)
}

// Changed implements LiveGroup. A repair is canceled instead.
func (finishedSlots) Changed() bool { return false }

// RepairResult is valid even if the repair has failed.
type RepairResult struct {
	repair.Outcome // without Failed
	Written        int64
	Warnings       []string
	// Series has, by rule, the hashes of the written series that did not exist before Repair.Part.
	Series [][]uint64
	// OrderDependent reports, by rule, that it reads its own output or that of a later rule, and so was not repaired.
	OrderDependent []bool
}

// repairState is the state of a repair across its batches.
type repairState struct {
	*Repair
	RepairResult
	// own has the hashes of the series that are known to be the group's. The value reports whether the next repair also knows that.
	own map[uint64]bool

	started    time.Time
	downtimes  []repair.Span // Missed, joined where a series may have had no sample in between
	deliveries map[deliveryKey]*delivery
	targets    map[targetsKey]targetIndex
}

// Repair recomputes results with the scope of the group and the quotas of ctx. It has no Status.
func (s *Service) Repair(ctx context.Context, r *Repair) (RepairResult, error) {
	state := &repairState{Repair: r, own: map[uint64]bool{}, started: s.host.Clock.Now()}
	state.deliveries = map[deliveryKey]*delivery{}
	state.targets = map[targetsKey]targetIndex{}
	state.downtimes = repair.Join(r.Missed, s.Engine.Options().LookbackDelta.Milliseconds())
	state.Series = make([][]uint64, len(r.Rules))
	state.OrderDependent = make([]bool, len(r.Rules))

	from := time.UnixMilli(r.Part.From)
	to := time.UnixMilli(r.Part.To)
	offset := r.Group.Offset
	group := r.Group
	group.Live = finishedSlots{r}
	g := newPlannedGroup(&group, from.Add(-offset))
	p := &planner{engine: s.Engine, start: from, candidates: g.rules, only: g.rules}
	for i, rule := range g.rules {
		if since := r.Part.Since[i]; since == 0 {
			rule.from = to.Add(2*r.Group.Interval - offset) // after the last batch
		} else if since > r.Part.From {
			rule.from = time.UnixMilli(since).Add(-offset)
		}
		for _, hash := range r.Rules[i].Series {
			state.own[hash] = true
		}
		if err := p.visit(rule); err != nil {
			return RepairResult{}, err
		}
	}
	p.add(g, to.Add(-offset), to)

	j := &job{Service: s, plan: &p.plan, recompute: true, repair: state}
	err := j.execute(ctx)
	state.Written = j.mu.status.SamplesWritten
	j.skipped[notReturned] = skipped{} // Those of other writers remain.
	j.skipped[orderDependent] = skipped{}
	state.Warnings = append(j.mu.status.Warnings, j.skipped.warnings()...)
	state.noteBlocked(&j.skipped)
	return state.RepairResult, err
}

// noteBlocked sets RepairResult.Blocked.
func (r *repairState) noteBlocked(all *skippedResults) {
	for _, x := range all {
		neverStored := x.obstacle.reason == resultDropped && x.kept == 0
		if x.kept+x.omitted == 0 || neverStored {
			continue
		}

		offset := r.Group.Offset.Milliseconds()
		r.Blocked = r.Blocked.Union(repair.Span{From: x.first + offset, To: x.last + offset})
		r.Deleted = r.Deleted || x.obstacle.reason == inputDeleted
	}
}

// withoutOtherSlots removes the stored samples between two steps that the rule has written in another group or with another
// definition. They are no sign of another writer. Their times are relative to step -1.
func (b *batch) withoutOtherSlots(r *plannedRule, samples []promql.FPoint) []promql.FPoint {
	interval := b.group.spec.Interval.Milliseconds()
	origin := b.timeOf(-1).Add(b.group.spec.Offset).UnixMilli()
	return slices.DeleteFunc(samples, func(p promql.FPoint) bool {
		if p.T%interval == 0 {
			return false
		}

		slot := origin + p.T
		return slot < b.repair.Part.Since[r.index] || b.repair.Rules[r.index].HasSlot(slot, interval)
	})
}

// client returns the name of the batch in the budget of reads.
func (b *batch) client() string {
	if b.repair == nil {
		return Client
	}
	return cmp.Or(b.repair.Client, Client)
}

// noteInitial records the results before the first repaired slot.
func (r *repairState) noteInitial(results promql.Vector) {
	var key []byte
	for i := range results {
		key = model.AppendKey(key[:0], results[i].Metric)
		r.own[model.HashKey(key)] = true
	}
}

// isOwn reports whether the group is known to have written a series, or returns it now.
func (r *repairState) isOwn(key string) bool {
	_, own := r.own[model.HashKey(model.KeyBytes(key))]
	return own
}

// repairObstacles is findObstacles for a repair.
func (b *batch) repairObstacles(r *plannedRule) []obstacle {
	if r.runsFirst && b.readsLaterResults(r) {
		b.repair.OrderDependent[r.index] = true
		return slices.Repeat([]obstacle{{reason: orderDependent}}, b.steps)
	}
	obstacles := make([]obstacle, b.steps)
	for _, selector := range r.selectors {
		cutoff := b.ExpiredBefore(selector)
		for step := range obstacles {
			if b.timeOf(step).Add(-min(r.back, maxExactRange)).UnixMilli() < cutoff {
				obstacles[step] = obstacle{reason: inputExpired}
			}
		}
	}
	return obstacles
}

// readsLaterResults reports whether a rule selects one of its own series, or one of a later rule. Live evaluation has read
// their previous values. A selector without a metric name could match any result, but usually does not.
func (b *batch) readsLaterResults(r *plannedRule) bool {
	for key, s := range b.series {
		if (s.rule == nil || s.rule.index >= r.index) && r.reads(model.LabelsOf(key)) {
			return true
		}
	}
	return false
}

// completeRepair follows the selection of a rule's writes. It withdraws the results that were computed from incomplete
// input and are no longer returned, and keeps deleted results from returning.
func (b *batch) completeRepair(r *plannedRule) {
	b.omitDeletedResults()

	exact := b.exactSteps(r.spec.Name)
	for key, s := range b.series {
		if s.rule == nil || s.rule.spec.Name != r.spec.Name {
			continue
		}
		hash := model.HashKey(model.KeyBytes(key))
		remembered, own := b.repair.own[hash]
		if !own && !slices.Contains(s.returned, true) {
			continue
		}
		withdrawn := b.withdraw(s, exact)
		if withdrawn || !remembered && len(s.t)+len(s.hist) > 0 {
			b.repair.Series[r.index] = append(b.repair.Series[r.index], hash)
			remembered = true
		}
		b.repair.own[hash] = remembered
		last := b.steps - 1
		added := s.returned[last] && (s.previous == nil || !s.previous[last].hasResult) && len(s.t)+len(s.hist) > 0
		ended := !s.returned[last] && slices.Contains(s.t, b.timeOf(last).UnixMilli())
		if (added || ended) && b.steps == b.group.remaining() {
			b.repair.Extended = true
		}
	}
}

// exactSteps reports, by step, whether all rules of a metric have been evaluated without an error or an obstacle.
func (b *batch) exactSteps(metric string) []bool {
	exact := slices.Repeat([]bool{true}, b.steps)
	for _, r := range b.group.rules {
		if r.spec.Name != metric {
			continue
		}
		obstacles := b.recompute.obstacles[r]
		for step := range exact {
			exact[step] = exact[step] && obstacles != nil && obstacles[step].reason == noObstacle &&
				!b.timeOf(step).Before(r.from) && !b.failedSteps[ruleStep{r, step}] && !b.isEmptyRevision(r, step)
		}
	}
	return exact
}

// isRevised reports whether a repair evaluates a step at which the rule had an earlier expression.
func (b *batch) isRevised(r *plannedRule, step int) bool {
	return b.repair != nil && b.timeOf(step).Add(b.group.spec.Offset).UnixMilli() < b.repair.Rules[r.index].Revised.To
}

// isEmptyRevision reports whether a new expression returns nothing at such a step. It may have a typo, so it must not remove the
// earlier results.
func (b *batch) isEmptyRevision(r *plannedRule, step int) bool {
	if !b.isRevised(r, step) {
		return false
	}
	for _, s := range b.series {
		if s.rule == r && s.returned[step] {
			return false
		}
	}
	return true
}

// withdraw replaces the stored results that no rule has returned with stale markers, and reports whether there are any.
func (b *batch) withdraw(s *batchSeries, exact []bool) (found bool) {
	for step := range s.previous {
		old := &s.previous[step]
		if !exact[step] || !old.hasResult || s.returned[step] || b.obstacleAt(s, step).reason != noObstacle {
			continue
		}
		s.t = append(s.t, b.timeOf(step).UnixMilli())
		s.v = append(s.v, math.Float64frombits(value.StaleNaN))
		old.current = true
		found = true
	}
	return found
}

// Recomputed reports whether a recomputation that was started after a time has covered all rules of a group between two times.
func (s *Service) Recomputed(group Request, after time.Time) bool {
	return slices.ContainsFunc(s.list(), func(status Status) bool {
		r := &status.Request
		return r.Recompute && !r.DryRun && (status.State == Succeeded || status.State == Partial) && status.Created.After(after) &&
			r.Group == group.Group && r.Rule == "" && cmp.Or(r.File, group.File) == group.File && r.Team != nil && *r.Team == *group.Team &&
			!r.Start.After(group.Start) && !r.End.Before(group.End)
	})
}
