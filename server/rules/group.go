package rules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/server/rules/internal/arrival"
	"github.com/strandline-db/strandline/shard/model"
)

// group is a group of rules at work. run owns it; the methods that look may be called meanwhile.
type group struct {
	spec        *GroupSpec
	o           *Options
	m           *metrics
	rules       []*rule
	log         *slog.Logger
	teamMetrics *teamMetrics // of the Manager
	local       *localAlerts // nil unless the group is local
	slots       *ruleSlots   // of the Manager; the operator's groups do not use it
	// allGroups returns a copy of the Manager's groups, including those that other nodes evaluate.
	allGroups func() []GroupSpec
	// stale are series of rules that a reload took away, not yet marked.
	stale       []labels.Labels
	staleCharge *stateCharge
	// retired is set when a group of a cluster stops. It ends when its state is no longer needed.
	retired context.Context
	discard context.CancelFunc
	// sending orders notifications, so that the renewal of an alert cannot follow its resolution.
	sending sync.Mutex
	// ledger is nil unless the group runs, and has results that can be repaired.
	ledger atomic.Pointer[groupLedger]

	// unrecorded has the sent alerts of a previous owner that may have been unable to update the record. recall consumes it.
	unrecorded []sentAlert

	sentRecord  []byte        // the record of sent alerts as it was last stored
	omitsAlerts bool          // that record is full
	grant       uint64        // under which the group runs; 0 if it does not
	next        time.Time     // the first slot that has not been evaluated; zero until the group has its state
	waited      time.Duration // how far behind its slots the group is because of late input
	busy        time.Duration // estimated CPU time of the current iteration
	mu          struct {
		sync.Mutex
		started        bool    // the group has its state
		cost           float64 // moving average of busy per interval
		took, ruleTime time.Duration
		at             time.Time // when the last iteration began; zero: never
		next           time.Time // a copy of group.next, which advances after an iteration has stored its results
	}
}

func newGroup(s *GroupSpec, o *Options, m *metrics) *group {
	g := &group{spec: s, o: o, m: m, log: o.Logger.With("file", s.File, "group", s.Name)}
	env := &Environment{Query: o.Query, ExternalURL: o.ExternalURL, ExternalLabels: o.ExternalLabels, Logger: g.log, untrusted: s.untrusted}
	if o.Partial != nil {
		env.partialQuery = o.Partial.Query
	}
	recordings := 0
	for i := range s.Rules {
		r := newRule(&s.Rules[i], env)
		if r.alerts == nil {
			r.recordingIndex = recordings
			recordings++
		}
		r.reserve = s.seriesReserve(r.spec)
		r.outbox = g.newOutbox(r.spec)
		g.rules = append(g.rules, r)
	}
	return g
}

func (g *group) timing() (took time.Duration, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.took, g.mu.at
}

// evaluate runs all rules once, in order. Each sees the results of the previous ones.
func (g *group) evaluate(ctx context.Context, ts time.Time) {
	start := g.o.Clock.Now()
	var written writtenSeries
	samples := 0
	g.busy = 0
	access, denied := g.access()
	g.beginIteration(ts, access)
	var unsynced error // why a query may not see all earlier writes
	if denied == nil {
		unsynced = g.o.Sync(ctx, nil)
	}
	for i, r := range g.rules {
		if ctx.Err() != nil {
			return
		}
		ruleCtx := ctx
		err := denied
		if err == nil {
			ruleCtx = g.o.contextOf(ctx, access.For(r.spec.Query))
		}
		partial := false
		if err == nil && unsynced != nil && !r.spec.constant {
			partial = g.evaluatesPartially(r)
			if !partial {
				err = unsynced
			}
		}
		if denied == nil && unsynced == nil {
			g.skipEmptyRestore(ruleCtx, r)
			if r.skipped {
				g.continueAlerts(ruleCtx, r)
			}
		}
		at := g.o.Clock.Now()
		n := 0
		o := outcome{health: HealthGood, at: at, invalid: denied != nil && !isOrphaned(denied)}
		if err == nil {
			var applied model.Applied
			n, applied, err = g.evaluateRule(context.WithValue(ruleCtx, notesKey{}, &o.notes), r, ts, partial, &written)
			o.invalid = err != nil && !isOutage(err) && !partial
			if unsynced == nil && len(applied) > 0 {
				unsynced = g.o.Sync(ctx, applied)
			}
		}
		if err != nil && ctx.Err() != nil { // A handover or a shutdown is not a failure of the rule.
			return
		}
		if partial {
			o.warnings = append(o.warnings, partialNote)
		} else if err == nil && n == 0 && g.spec.subscription == nil {
			o.warnings = append(o.warnings, g.hiddenInput(ctx, r, access.For(r.spec.Query), ts)...)
		}
		if err == nil {
			o.warnings = slices.Concat(o.warnings, r.sharedResults(access), g.repairWarnings(r))
		}
		if !r.queriedAt.Equal(ts) {
			r.queriedAt = time.Time{}
		} else if g.local == nil {
			o.warnings = append(o.warnings, r.missing.warnings()...)
		}
		o.took = g.o.Clock.Now().Sub(at)
		samples += n
		g.m.rule(g.spec.Key(), o.took, err)
		if err != nil {
			o.health = HealthBad
			o.err = err
			g.log.Warn("failed to evaluate rule", "name", r.spec.Name, "index", i, "err", err)
		}
		r.setOutcome(o)
		if g.spec.subscription != nil {
			g.spec.subscription.Evaluated(ts, err)
		}
	}
	g.markGone(ctx, ts, written)
	g.endIteration()
	took := g.o.Clock.Now().Sub(start)
	g.m.iteration(g.spec.Key(), start, took, samples)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.took = took
	g.mu.at = start
	g.mu.started = true
	cost := float64(g.busy+time.Duration(len(g.rules))*ruleOverhead+time.Duration(samples)*sampleOverhead) / float64(g.spec.Interval)
	g.mu.cost = 0.8*cmp.Or(g.mu.cost, cost) + 0.2*cost
}

// evaluateRule returns the number of samples in the rule's result, and the log entries that store them. With
// partial, an alerting rule uses Options.Partial.
func (g *group) evaluateRule(ctx context.Context, r *rule, ts time.Time, partial bool, written *writtenSeries) (n int, applied model.Applied, err error) {
	t := ts.Add(-g.spec.Offset)
	releaseSlot, err := g.slots.acquire(ctx, g.spec.party(), r)
	if err != nil {
		return 0, nil, err
	}
	webhookErr := g.refreshOutbox(r, ts)
	if g.spec.subscription == nil {
		g.chargeLinks(r)
	}
	var v *results
	var alerts promql.Vector
	var missing missingData
	if r.alerts != nil {
		missing = g.missingData(ctx, r, ts, partial)
	}
	start := g.o.Clock.Now()
	evaluation := fair.Evaluation{Rule: "rules: " + r.spec.Name, Expr: r.spec.Query, Interval: g.spec.Interval}
	read, err := g.spec.party().Evaluate(ctx, g.o.Budget, evaluation, func(ctx context.Context) (err error) {
		if r.alerts == nil {
			v, err = r.record(ctx, g.o.Query, t, g.spec.Limit)
		} else {
			alerts, err = r.alerts.evaluate(ctx, ts, g.spec.Offset, g.spec.Limit, missing)
		}
		return err
	})
	//lint:ignore SA5001 Evaluate also returns the read with an error.
	defer read.Close()
	defer r.updateCharge()
	if r.alerts != nil && err == nil {
		r.wrote.add(r.adopted) // so that store marks those that have ended
		v = r.wrote.matchLabeled(alerts)
		if !partial { // restoring the state of alerts requires all shards
			r.skipped = false
			r.evaluated = true
		}
		r.adopted = nil
		r.missing = missing
		r.queriedAt = ts
		if g.spec.subscription == nil {
			g.notify(r, ts)
		}
	}
	took := g.o.Clock.Now().Sub(start)
	g.busy += took
	r.wasQuick = err == nil && took < min(quickRule, g.spec.Interval/10)
	releaseSlot()
	if err != nil {
		return 0, nil, err
	}
	if webhookErr == nil {
		webhookErr = g.notifyWebhook(ctx, r, ts)
	}
	if g.spec.subscription == nil {
		applied, err = g.storeResults(ctx, r, v, ts, partial, written)
	}
	if r.alerts != nil && r.alerts.omitted > 0 {
		err = errors.Join(fmt.Errorf("%w, so %d alerts were omitted or not updated; aggregate or filter the result", errStateMemory, r.alerts.omitted), err)
	}
	if webhookErr != nil {
		err = errors.Join(err, webhookErr)
	}
	return len(v.samples), applied, err
}

// storeResults writes the series of the evaluation at ts, and returns the log entries that store them.
func (g *group) storeResults(ctx context.Context, r *rule, v *results, ts time.Time, partial bool, written *writtenSeries) (model.Applied, error) {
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

// markGone writes stale markers for series of rules that are no more.
func (g *group) markGone(ctx context.Context, ts time.Time, written writtenSeries) {
	var gone []labels.Labels
	for _, ls := range g.stale {
		if !written.has(seriesKey(ls)) {
			gone = append(gone, ls)
		}
	}
	if err := mark(ctx, g.o.Appender, gone, ts.Add(-g.spec.Offset).UnixMilli()); err != nil {
		g.log.Warn("failed to store stale markers for removed rules", "err", err)
		return
	}
	g.stale = nil
	g.staleCharge.set(0)
}

// inherit takes over the state of the same group from before a reload. Rules are matched by name and labels, and then
// by their order. It returns the predecessor of each rule that has one.
func (g *group) inherit(old *group) map[*rule]*rule {
	took, at := old.timing()
	g.mu.Lock()
	g.mu.took = took
	g.mu.at = at
	g.mu.Unlock()
	predecessors := map[*rule]*rule{}
	g.sentRecord = old.sentRecord
	g.waited = old.waited
	left := map[string][]*rule{}
	for _, r := range old.rules {
		id := r.spec.identity()
		left[id] = append(left[id], r)
	}
	for _, r := range g.rules {
		id := r.spec.identity()
		if len(left[id]) == 0 {
			continue
		}
		was := left[id][0]
		left[id] = left[id][1:]
		r.wrote = was.wrote.clone()
		predecessors[r] = was
		if r.alerts != nil && was.alerts != nil {
			r.alerts.resume(slices.Collect(was.alerts.saved()), resumption{mode: resumeUnchanged})
			if was.restoreStep > 2 { // The rule must still settle its unconfirmed alerts.
				r.restoreStep = was.restoreStep
			}
		}
	}
	g.stale = old.stale
	for _, rest := range left {
		for _, r := range rest {
			g.stale = append(g.stale, r.series()...)
		}
	}
	return predecessors
}

// series returns what the rule wrote last.
func (r *rule) series() []labels.Labels {
	list := make([]labels.Labels, 0, len(r.wrote.list))
	for _, s := range r.wrote.list {
		list = append(list, s.labels())
	}
	return list
}

// run evaluates at each slot until ctx ends. If restore is set, the state before a
// restart is looked up after the second successful evaluation, when recording rules
// that alerts depend on have written again.
func (g *group) run(ctx context.Context, restore bool) {
	if ctx.Err() != nil { // the handover may be incomplete
		return
	}
	defer g.holdState()()
	if restore {
		g.recall()
	}
	slot := g.firstSlot()
	for _, r := range g.rules {
		r.skipped = r.skipped || r.alerts != nil && (restore || g.o.Cluster != nil && slot.After(g.next))
	}
	g.next = slot
	g.openLedger(ctx)
	g.mu.Lock()
	g.mu.started = true
	g.mu.Unlock()
	if g.o.Cluster != nil {
		g.announce()
	}
	for g.awaitSlot(ctx) && g.o.grant(g.spec) == g.grant {
		if g.awaitsDiscovery(ctx) {
			g.next = g.slotAt(g.o.Clock.Now()).Add(g.spec.Interval)
			continue
		}
		g.m.scheduled(g.spec.Key(), 1)
		g.evaluate(ctx, g.next)
		for _, r := range g.rules {
			g.advanceRestore(ctx, r)
		}
		if ctx.Err() != nil { // the next owner repeats this iteration
			return
		}
		g.remember(ctx)
		g.saveLocalAlerts()
		g.advance()
	}
}
