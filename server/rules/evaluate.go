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
	"github.com/strandline-db/strandline/server/rules/internal/arrival"
	"github.com/strandline-db/strandline/server/rules/internal/evidence"
	"github.com/strandline-db/strandline/server/rules/internal/output"
	"github.com/strandline-db/strandline/shard/model"
)

// iteration is the evaluation of all rules of a group at one slot.
type iteration struct {
	ts       time.Time
	access   *auth.Access
	denied   error // why the group is suspended
	unsynced error // why a query may not see all earlier writes
	written  output.Written
	samples  int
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
		if ctx.Err() != nil {
			return
		}
		o := g.runRule(ctx, r, it)
		if o.err != nil && ctx.Err() != nil { // A handover or a shutdown is not a failure of the rule.
			return
		}
		g.reportOutcome(i, o, ts)
	}

	g.markGone(ctx, ts, it.written)
	g.endIteration()
	g.recordIteration(start, it.samples)
}

// runRule evaluates a rule if the state of the storage and of its owner allows that.
func (g *group) runRule(ctx context.Context, r *rule, it *iteration) (o outcome) {
	o.at = g.o.Clock.Now()
	partial := it.unsynced != nil && !r.spec.constant
	if it.denied != nil || partial && !g.evaluatesPartially(r) {
		r.queriedAt = time.Time{}
		o.err = cmp.Or(it.denied, it.unsynced)
		o.invalid = it.denied != nil && !isOrphaned(it.denied)
		return o
	}

	access := it.access.For(r.spec.Query)
	if r.lacksStartTimes && it.unsynced == nil {
		g.readStartTimes(g.o.contextOf(ctx, access), r)
	}

	ruleCtx := g.o.contextOf(ctx, g.spec.restrictInput(access))
	n, applied, err := g.evaluateRule(context.WithValue(ruleCtx, notesKey{}, &o.notes), r, it, partial)
	it.samples += n
	o.err = err
	o.invalid = err != nil && !isOutage(err) && !partial
	if it.unsynced == nil && len(applied) > 0 {
		it.unsynced = g.o.sync(ctx, applied)
	}

	if partial {
		o.warnings = append(o.warnings, partialNote)
	} else if err == nil && n == 0 && g.spec.subscription == nil {
		o.warnings = append(o.warnings, g.o.hiddenInput(ctx, g.teamMetrics, g.spec, r.spec, access, it.ts)...)
	}
	if err == nil {
		o.warnings = slices.Concat(o.warnings, r.sharedResults(it.access), g.repairWarnings(r))
	}
	if err == nil && r.awaitsInput {
		o.warnings = append(o.warnings, resumptionNote)
	}
	if !r.queriedAt.Equal(it.ts) {
		r.queriedAt = time.Time{}
	} else if r.alerts.waits && g.local == nil && !partial {
		o.warnings = append(o.warnings, waitingNote)
	}

	o.took = g.o.Clock.Now().Sub(o.at)
	return o
}

// reportOutcome publishes the outcome of the rule at an index.
func (g *group) reportOutcome(index int, o outcome, ts time.Time) {
	r := g.rules[index]
	o.health = HealthGood
	if o.err != nil {
		o.health = HealthBad
		g.log.Warn("failed to evaluate rule", "name", r.spec.Name, "index", index, "err", o.err)
	}

	g.m.rule(g.spec.Key(), o.took, o.err)
	r.setOutcome(o)
	if g.spec.subscription != nil {
		g.spec.subscription.Evaluated(ts, o.err)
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

// evaluateRule queries a rule, sends its alerts and stores its series. It returns their number, and the log entries that store
// them. With partial, an alerting rule uses Options.Partial.
func (g *group) evaluateRule(ctx context.Context, r *rule, it *iteration, partial bool) (n int, applied model.Applied, err error) {
	releaseSlot, err := g.slots.acquire(ctx, g.spec.party(), r)
	if err != nil {
		return 0, nil, err
	}
	isSubscription := g.spec.subscription != nil
	webhookErr := g.refreshOutbox(r, it.ts)
	if !isSubscription {
		g.chargeLinks(r)
	}

	var check *evidence.Check
	var awaited *evidence.Awaited
	if r.alerts != nil {
		check = g.beginCheck(ctx, r, it.ts, partial)
	} else {
		awaited = g.awaitedInput(ctx, r, it.ts)
	}
	r.awaitsInput = awaited != nil

	v := &output.Results{}
	t := it.ts.Add(-g.spec.Offset)
	start := g.o.Clock.Now()
	evaluation := fair.Evaluation{Rule: "rules: " + r.spec.Name, Expr: r.spec.Query, Interval: g.spec.Interval}
	read, err := g.spec.party().Evaluate(ctx, g.o.Budget, evaluation, func(ctx context.Context) (err error) {
		if r.alerts != nil {
			return r.alerts.evaluate(ctx, check, g.spec.Limit)
		}
		v, err = r.record(ctx, g.o.Query, t, g.spec.Limit)
		return err
	})
	//lint:ignore SA5001 Evaluate also returns the read with an error.
	defer read.Close()
	defer r.updateCharge()

	if r.alerts != nil && err == nil {
		r.queriedAt = it.ts
		if !isSubscription {
			g.notify(r, it.ts)
			v = r.wrote.MatchLabeled(r.alerts.samples(t.UnixMilli()))
		}
	}
	took := g.o.Clock.Now().Sub(start)
	g.busy += took
	r.wasQuick = err == nil && took < min(quickRule, g.spec.Interval/10)
	releaseSlot()
	if err != nil {
		return 0, nil, err
	}

	if awaited != nil {
		r.wrote.Omit(v, awaited.Affects)
	}
	if webhookErr == nil {
		webhookErr = g.notifyWebhook(ctx, r, check)
	}
	if !isSubscription {
		applied, err = g.storeResults(ctx, r, v, it.ts, partial, &it.written)
	}
	if r.alerts != nil && r.alerts.omitted > 0 {
		err = errors.Join(fmt.Errorf("%w, so %d alerts were omitted or not updated; aggregate or filter the result", errStateMemory, r.alerts.omitted), err)
	}
	if webhookErr != nil {
		err = errors.Join(err, webhookErr)
	}
	return v.Len(), applied, err
}

// storeResults writes the series of the evaluation at ts, and returns the log entries that store them.
func (g *group) storeResults(ctx context.Context, r *rule, v *output.Results, ts time.Time, partial bool, written *output.Written) (model.Applied, error) {
	to := g.o.Appender
	if r.alerts == nil { // Without their series, alerts would lose their state in a failover.
		to = limitedAppender{to}
		g.noteNewSeries(r, v)
	} else if partial {
		to = g.o.Partial.Appender
	}
	to = g.o.Arrivals.observing(to, arrival.Source{Group: g.spec.id(), Offset: g.spec.Offset, Waited: g.waited})
	applied, err := r.store(ctx, to, v, ts.Add(-g.spec.Offset).UnixMilli(), written)
	if g.spec.local { // its series are only a record, which the alerts do not depend on
		return nil, nil
	}
	if partial && isOutage(err) { // the alerts were evaluated and sent, although some of their series cannot be stored
		err = nil
	}
	return applied, err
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
