package rules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/server/rules/internal/evidence"
	"github.com/strandline-db/strandline/server/rules/internal/output"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// iteration is the evaluation of all rules of a group at one slot.
type iteration struct {
	ts       time.Time
	access   *auth.Access
	denied   error // why the group is suspended
	unsynced error // why a query may not see all earlier writes
	written  output.Written
	samples  int
	// pending are the rules whose results await their write. Unless unsynced is nil, there is at most one.
	pending []*ruleRun
	// interrupted means that a handover or a shutdown has made a rule fail.
	interrupted bool
}

// ruleRun is the evaluation of one rule in an iteration.
type ruleRun struct {
	outcome // its err is that of the query until finishRule
	rule    *rule
	index   int // in the group
	access  *auth.Access
	partial bool // an alerting rule uses Options.Partial

	results *output.Results // nil if the query has failed
	read    *budget.Read    // is charged for the results

	storeErr, webhookErr error
}

// evaluate runs all rules once, in order. Each sees the results of the previous ones.
func (g *group) evaluate(ctx context.Context, ts time.Time) {
	start := g.o.Clock.Now()
	it := &iteration{ts: ts}
	it.access, it.denied = g.access()
	g.busy = 0
	g.beginIteration(ts, it.access)
	if it.denied == nil {
		it.unsynced = g.o.sync(ctx, nil)
	}

	for i, r := range g.rules {
		if !g.mayPostponeWrite(it, r) {
			g.storePending(ctx, it)
		}
		if ctx.Err() != nil {
			it.interrupted = true
			break
		}
		g.runRule(ctx, it, i)
	}
	g.storePending(ctx, it)
	if it.interrupted {
		return
	}

	g.markGone(ctx, ts, it.written)
	g.endIteration()
	g.recordIteration(start, it.samples)
}

// runRule evaluates the rule at an index if the state of the storage and of its owner allows that. If the rule has series to
// write, it becomes pending.
func (g *group) runRule(ctx context.Context, it *iteration, index int) {
	r := g.rules[index]
	run := &ruleRun{rule: r, index: index, partial: it.unsynced != nil && !r.spec.constant}
	run.at = g.o.Clock.Now()
	if it.denied != nil || run.partial && !g.evaluatesPartially(r) {
		r.queriedAt = time.Time{}
		run.err = cmp.Or(it.denied, it.unsynced)
		run.invalid = it.denied != nil && !isOrphaned(it.denied)
		g.reportOutcome(ctx, it, run)
		return
	}

	run.access = it.access.For(r.spec.Query)
	if r.lacksStartTimes && it.unsynced == nil {
		g.readStartTimes(g.o.contextOf(ctx, run.access), r)
	}

	ruleCtx := g.o.contextOf(ctx, g.spec.restrictInput(run.access))
	run.err = g.evaluateRule(context.WithValue(ruleCtx, notesKey{}, &run.notes), it.ts, run)
	run.took = g.o.Clock.Now().Sub(run.at)
	r.lastDuration = run.took

	if run.err == nil && g.spec.subscription == nil && r.wrote.HasWrites(run.results) {
		it.pending = append(it.pending, run)
	} else {
		g.finishRule(ctx, it, run)
	}
}

// finishRule releases the results of a rule after their write, and reports its errors and warnings.
func (g *group) finishRule(ctx context.Context, it *iteration, run *ruleRun) {
	r := run.rule
	r.updateCharge()
	run.read.Close()

	samples := 0
	if run.err == nil {
		samples = run.results.Len()
		run.err = run.errorAfterQuery()
	}
	it.samples += samples
	run.invalid = run.err != nil && !isOutage(run.err) && !run.partial

	if run.partial {
		run.warnings = append(run.warnings, partialNote)
	} else if run.err == nil && samples == 0 && g.spec.subscription == nil {
		run.warnings = append(run.warnings, g.o.hiddenInput(ctx, g.teamMetrics, g.spec, r.spec, run.access, it.ts)...)
	}
	if run.err == nil {
		run.warnings = slices.Concat(run.warnings, r.sharedResults(it.access), g.repairWarnings(r))
	}
	if run.err == nil && r.awaitsInput {
		run.warnings = append(run.warnings, resumptionNote)
	}
	if !r.queriedAt.Equal(it.ts) {
		r.queriedAt = time.Time{}
	} else if r.alerts.waits && g.local == nil && !run.partial {
		run.warnings = append(run.warnings, waitingNote)
	}

	g.reportOutcome(ctx, it, run)
}

// errorAfterQuery returns the errors of a rule whose query has succeeded.
func (run *ruleRun) errorAfterQuery() error {
	err := run.storeErr
	if alerts := run.rule.alerts; alerts != nil && alerts.omitted > 0 {
		err = errors.Join(fmt.Errorf("%w, so %d alerts were omitted or not updated; aggregate or filter the result", errStateMemory, alerts.omitted), err)
	}
	if run.webhookErr != nil {
		err = errors.Join(err, run.webhookErr)
	}
	return err
}

// reportOutcome publishes the outcome of a rule.
func (g *group) reportOutcome(ctx context.Context, it *iteration, run *ruleRun) {
	r, o := run.rule, run.outcome
	if o.err != nil && ctx.Err() != nil { // A handover or a shutdown is not a failure of the rule.
		it.interrupted = true
		return
	}

	o.health = HealthGood
	if o.err != nil {
		o.health = HealthBad
		g.log.Warn("failed to evaluate rule", "name", r.spec.Name, "index", run.index, "err", o.err)
	}

	g.m.rule(g.spec.Key(), o.took, o.err)
	r.setOutcome(o)
	if g.spec.subscription != nil {
		g.spec.subscription.Evaluated(it.ts, o.err)
	}
}

// recordIteration publishes the duration and the cost of an iteration.
func (g *group) recordIteration(start time.Time, samples int) {
	took := g.o.Clock.Now().Sub(start)
	g.m.iteration(g.spec.Key(), start, took, samples)
	cost := float64(g.busy+time.Duration(len(g.rules))*ruleOverhead+time.Duration(samples)*sampleOverhead) / float64(g.spec.Interval)

	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.took = took
	g.mu.at = start
	g.mu.started = true
	g.mu.cost = 0.8*cmp.Or(g.mu.cost, cost) + 0.2*cost
}

// evaluateRule queries a rule and sends its alerts. It sets the results of run, and its read, which must be closed even after an error.
func (g *group) evaluateRule(ctx context.Context, ts time.Time, run *ruleRun) error {
	r := run.rule
	releaseSlot, err := g.slots.acquire(ctx, g.spec.party(), r)
	if err != nil {
		return err
	}
	isSubscription := g.spec.subscription != nil
	run.webhookErr = g.refreshOutbox(r, ts)
	if !isSubscription {
		g.chargeLinks(r)
	}

	var check *evidence.Check
	var awaited *evidence.Awaited
	if r.alerts != nil {
		check = g.beginCheck(ctx, r, ts, run.partial)
	} else {
		awaited = g.awaitedInput(ctx, r, ts)
	}
	r.awaitsInput = awaited != nil

	v := &output.Results{}
	t := ts.Add(-g.spec.Offset)
	start := g.o.Clock.Now()
	evaluation := fair.Evaluation{Rule: "rules: " + r.spec.Name, Expr: r.spec.Query, Interval: g.spec.Interval}
	run.read, err = g.spec.party().Evaluate(ctx, g.o.Budget, evaluation, func(ctx context.Context) (err error) {
		if r.alerts != nil {
			return r.alerts.evaluate(ctx, check, g.spec.Limit)
		}
		v, err = r.record(ctx, g.o.Query, t, g.spec.Limit)
		return err
	})

	if r.alerts != nil && err == nil {
		r.queriedAt = ts
		if !isSubscription {
			g.notify(r, ts)
			v = r.wrote.MatchLabeled(r.alerts.samples(t.UnixMilli()))
		}
	}
	queryTime := g.o.Clock.Now().Sub(start)
	g.busy += queryTime
	r.wasQuick = err == nil && queryTime < min(quickRule, g.spec.Interval/10)
	releaseSlot()
	if err != nil {
		return err
	}

	if awaited != nil {
		r.wrote.Omit(v, awaited.Affects)
	}
	if run.webhookErr == nil {
		run.webhookErr = g.notifyWebhook(ctx, r, check)
	}
	run.results = v
	return nil
}

// markGone writes stale markers for the series of removed rules.
func (g *group) markGone(ctx context.Context, ts time.Time, written output.Written) {
	if err := output.MarkStale(ctx, g.o.Appender, written.Omit(g.stale), ts.Add(-g.spec.Offset).UnixMilli()); err != nil {
		g.log.Warn("failed to store stale markers for removed rules", "err", err)
		return
	}
	g.stale = nil
	g.staleCharge.Set(0)
}
