package rules

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/server/rules/internal/evidence"
	"github.com/strandline-db/strandline/server/rules/internal/inputs"
	"github.com/strandline-db/strandline/server/rules/internal/targets"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// This file connects the groups to package evidence.

// waitingNote is the warning of a rule whose last evaluation has held or postponed an alert.
const waitingNote = "Some alerts are waiting for samples, because a sender is silent, or after an outage or skipped scrapes."

// resumptionNote is the warning of a recording rule whose last evaluation has waited for input.
const resumptionNote = "Results are not recorded until their input has resumed after an outage."

// defaultLookback is the lookback delta that is assumed without Options.Arrivals.
const defaultLookback = 5 * time.Minute

// negligibleWait lets a group with an interval of maxWait postpone an alert once, unless its input is late too.
const negligibleWait = 2 * time.Second

// startMonitor does nothing without Options.Outages. Its goroutines end with the Manager.
func (m *Manager) startMonitor() {
	o := m.o
	if o.Outages == nil {
		return
	}

	m.targets = targets.New(targets.Options{Select: o.selector(fair.Party{}, "silent targets"), Grace: o.Outages.Grace, Clock: o.Clock, Logger: o.Logger})
	m.monitor = evidence.NewMonitor(evidence.Options{
		Outages: o.Outages.log(), Tolerance: o.Outages.Tolerance, Grace: o.Outages.Grace,
		// The table is shared, so it must not be read with the scope of a rule.
		Targets:  func() *targets.Table { return m.targets.Current(m.ctx) },
		SenderOf: o.SenderOf, Skipped: o.SkippedTargets, Discovering: o.Starting, Clock: o.Clock, Logger: o.Logger,
	})

	m.done.Go(func() { m.targets.Run(m.ctx, m.hasAlertingRules) })
	m.done.Go(func() { m.monitor.WatchDiscovery(m.ctx) })
}

// Target is the state of a series up.
type Target = targets.State

// Targets returns the targets of all teams, or false if they cannot be read. It requires Options.Outages.
func (m *Manager) Targets() (*targets.Table, bool) {
	table := m.targets.Recent(m.ctx)
	return table, table.IsCurrent(m.o.Clock.Now())
}

// hasAlertingRules reports whether this node evaluates, or could take over, an alerting rule that reads the storage.
func (m *Manager) hasAlertingRules() bool {
	readsStorage := func(s Spec) bool { return s.Alerting && !s.constant }

	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.mu.subscriptions) > 0 ||
		slices.ContainsFunc(m.mu.wanted, func(g GroupSpec) bool { return !g.local && slices.ContainsFunc(g.Rules, readsStorage) })
}

// selector returns a function that reads series with the same priority in the budget as an evaluation of the owner's rules.
func (o *Options) selector(owner fair.Party, name string) targets.SelectFunc {
	return func(ctx context.Context, matchers []*labels.Matcher, from, to time.Time, f func(storage.Series) error) error {
		ctx, read := owner.Hold(ctx, o.Budget, "rules: "+name, "state of alerts")
		defer read.Close()

		q, err := o.Queryable.Querier(from.UnixMilli(), to.UnixMilli())
		if err != nil {
			return err
		}
		defer q.Close()

		set := q.Select(ctx, false, nil, matchers...)
		for set.Next() {
			if err := f(set.At()); err != nil {
				return err
			}
		}
		return set.Err()
	}
}

// beginCheck must be called before the query of an alerting rule.
func (g *group) beginCheck(ctx context.Context, r *rule, ts time.Time, partial bool) *evidence.Check {
	e := evidence.Evaluation{Rule: r.spec.Name, At: ts, Offset: g.spec.Offset, For: r.spec.For, Previous: r.queriedAt, Partial: partial}
	if g.local != nil {
		return g.local.check(r, e)
	}
	if r.spec.constant {
		return &evidence.Check{Evaluation: e}
	}

	e.Next = ts.Add(g.spec.Interval + g.inputWait().Truncate(negligibleWait))
	e.Dependencies = func() []*inputs.Dependency { return g.dependencies(ctx, r.spec, ts) }
	e.Select = func(reads *scope.Scope) targets.SelectFunc { return g.inputSelector(r.spec, reads) }
	return g.monitor.Begin(e)
}

// awaitedInput returns the input that a recording rule lacks because of an outage, or nil. It must be called before the query.
func (g *group) awaitedInput(ctx context.Context, r *rule, ts time.Time) *evidence.Awaited {
	if g.monitor == nil || r.spec.constant {
		return nil
	}

	e := evidence.Evaluation{Rule: r.spec.Name, At: ts, Offset: g.spec.Offset, Next: ts.Add(g.spec.Interval)}
	e.Select = func(reads *scope.Scope) targets.SelectFunc { return g.inputSelector(r.spec, reads) }
	e.Dependencies = func() []*inputs.Dependency {
		// A rule that reads its own results would wait for itself.
		return slices.DeleteFunc(g.dependencies(ctx, r.spec, ts), func(d *inputs.Dependency) bool { return r.spec.mayRecord(d.Matchers) })
	}

	lookback := defaultLookback
	if g.o.Arrivals != nil {
		lookback = g.o.Arrivals.lookback
	}
	return g.monitor.Await(ctx, e, lookback, &r.resumption)
}

// inputSelector returns a function that reads the direct or indirect input of a rule. The scope replaces that of the rule,
// because the recording rules that it reads can have a wider one. The series must not reach the rule's owner.
func (g *group) inputSelector(s *Spec, reads *scope.Scope) targets.SelectFunc {
	selectSeries := g.o.selector(g.spec.party(), s.Name)
	return func(ctx context.Context, matchers []*labels.Matcher, from, to time.Time, f func(storage.Series) error) error {
		return selectSeries(context.WithValue(ctx, scope.Key{}, reads), matchers, from, to, f)
	}
}
