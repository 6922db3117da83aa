package rules

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// maxBatchRetries is the number of consecutive temporary errors, one second apart, that a backfill tolerates.
	maxBatchRetries = 60
	maxWarnings     = 16
)

// BackfillOptions configure Backfills. All fields are required.
type BackfillOptions struct {
	Engine *query.Engine
	Reader model.Reader // for the results that are already stored
	// ExpiredBefore returns the time in milliseconds before which retention may have removed samples of a selector.
	ExpiredBefore func(selector []*labels.Matcher) int64
	// StoredKey returns the key under which Options.Appender stores a series, which differs if it drops labels.
	StoredKey func(key []byte) []byte
	// CheckNodes returns an error if a node runs a release that does not report which slots it has evaluated.
	CheckNodes func(context.Context) error
}

// Backfills evaluates recording rules over stored history, and serves /api/v1/backfills. A backfill runs on the
// node that received the request, and its status is a replicated record. It is safe for concurrent use.
type Backfills struct {
	BackfillOptions
	catalog *Catalog
	o       *Options // of live evaluation
	ctx     context.Context
	cancel  context.CancelCauseFunc
	done    sync.WaitGroup
	turn    chan struct{} // the backfills of a node take turns, one batch at a time
	starts  sync.Mutex    // orders new backfills with each other and with Close
}

// NewBackfills returns Backfills for the groups of a Catalog. They use the Appender, the Budget and the Sync
// function of its Manager. The caller must close them.
func NewBackfills(c *Catalog, o BackfillOptions) *Backfills {
	b := &Backfills{BackfillOptions: o, catalog: c, o: c.m.o, turn: make(chan struct{}, 1)}
	b.ctx, b.cancel = context.WithCancelCause(context.Background())
	return b
}

// Close interrupts the backfills of this node, and waits until they have recorded that.
func (b *Backfills) Close() {
	b.starts.Lock()
	b.cancel(errInterrupted)
	b.starts.Unlock()
	b.done.Wait()
}

// backfillRun is a backfill that runs on this node.
type backfillRun struct {
	*Backfills
	plan *backfillPlan
	mu   struct {
		sync.Mutex
		status Backfill
		warned []string // the kinds of the warnings
	}
}

// run executes the plan. It reports progress until that has ended, and then the outcome.
func (r *backfillRun) run(ctx context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		for clock.Sleep(ctx, r.o.Clock, progressInterval) {
			if err := r.checkRules(); err != nil {
				cancel(err)
			} else if err := r.report(ctx); errors.Is(err, errBackfillEnded) {
				cancel(err)
			}
		}
	})
	r.checkUnfilled(ctx)
	err := r.execute(ctx)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	cancel(nil)
	reporter.Wait()
	r.checkInputs() // retention has advanced in the meantime

	s := &r.mu.status // no other goroutine is left
	r.checkOutdated(&s.Request)
	switch {
	case err != nil:
		s.State, s.Error = BackfillFailed, fmt.Sprintf("%.2000v", err)
	case len(s.Warnings) > 0:
		s.State = BackfillPartial
	default:
		s.State = BackfillSucceeded
	}
	if err := r.report(context.WithoutCancel(ctx)); err == nil {
		r.o.Logger.Info("backfill ended", "id", s.ID, "state", s.State, "samples", s.SamplesWritten, "err", s.Error)
	} else if !errors.Is(err, errBackfillEnded) {
		r.o.Logger.Warn("failed to store the outcome of a backfill", "id", s.ID, "state", s.State, "cause", s.Error, "err", err)
	}
}

func (r *backfillRun) execute(ctx context.Context) error {
	for retries := 0; ; {
		g, steps := r.plan.nextBatch()
		if g == nil {
			return nil
		}
		err := r.runBatch(ctx, g, steps)
		switch {
		case err == nil:
			retries = 0
			continue
		case query.KindOf(err) == query.Unavailable && retries < maxBatchRetries && clock.Sleep(ctx, r.o.Clock, time.Second):
			retries++
		case !exceedsLimit(err) || steps == 1:
			return fmt.Errorf("group %q at %s: %w", g.spec.Name, model.Moment(g.next.UnixMilli()), err)
		}
		g.steps = max(1, steps/4)
	}
}

// runBatch evaluates the next slots of a group, and advances the group if that succeeds.
func (r *backfillRun) runBatch(ctx context.Context, g *backfillGroup, steps int) error {
	last := g.next.Add(time.Duration(steps-1) * g.spec.Interval)
	if err := r.awaitLive(ctx, g, last); err != nil {
		return err
	}
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	b := &backfillBatch{Backfills: r.Backfills, group: g, start: g.next.Add(-g.spec.Offset), steps: steps, warn: r.warn}
	err := b.run(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.mu.status
	if s.SamplesWritten += b.written; err != nil {
		return err
	}
	s.Evaluations += int64(steps * len(g.rules))
	s.FailedEvaluations += b.failed
	s.SamplesKept += b.kept
	if g.next = last.Add(g.spec.Interval); b.largest < maxBatchSamples/2 {
		g.steps = min(2*g.steps, maxBatchSteps)
	}
	return nil
}

// awaitLive waits until live evaluation has finished or skipped a slot. The last write wins, so a backfill could
// otherwise overwrite a result that is stored after it has looked for it.
func (r *backfillRun) awaitLive(ctx context.Context, g *backfillGroup, slot time.Time) error {
	for !g.live.After(slot) {
		if g.live = r.catalog.m.nextSlot(ctx, g.spec.Key()); g.live.IsZero() {
			return errNotEvaluated
		} else if !g.live.After(slot) && !clock.Sleep(ctx, r.o.Clock, time.Second) {
			return ctx.Err()
		}
	}
	return nil
}

// warn adds a reason why the result is incomplete. It keeps the first of each kind.
func (r *backfillRun) warn(kind, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.mu.warned) < maxWarnings && !slices.Contains(r.mu.warned, kind) {
		r.mu.warned, r.mu.status.Warnings = append(r.mu.warned, kind), append(r.mu.status.Warnings, fmt.Sprintf("%.2000s", text))
	}
}

// checkInputs warns if the rules do not read the same samples as live evaluation would have.
func (r *backfillRun) checkInputs() {
	for _, g := range r.plan.groups {
		for _, x := range g.rules {
			for _, selector := range x.selectors {
				if cutoff := r.ExpiredBefore(selector); x.from.Add(-x.back).UnixMilli() < cutoff {
					r.warn("retention", fmt.Sprintf("retention may have removed samples that %s reads, so its results before %s can be missing or inexact",
						x.spec.Name, model.Moment(cutoff+x.back.Milliseconds())))
				}
			}
			if x.ahead > g.spec.Offset {
				r.warn("future", x.spec.Name+" reads samples after its evaluation time, which live evaluation would not have seen")
			}
		}
	}
}

// checkUnfilled warns if a rule reads the output of a rule that is not evaluated, and that has no history.
func (r *backfillRun) checkUnfilled(ctx context.Context) {
	run := EngineQuery(r.Engine, backfillClient)
	for _, g := range r.plan.groups {
		for _, x := range g.rules {
			for _, matchers := range x.unfilled {
				selector := &parser.VectorSelector{LabelMatchers: matchers}
				if v, err := run(g.access.For(x.spec.Query).Context(ctx), "count("+selector.String()+")", x.from); err != nil || len(v) == 0 {
					r.warn("input", fmt.Sprintf("%s reads %s, for which no samples were found at %s; alerts, paused rules and rules that you cannot edit are not backfilled",
						x.spec.Name, selector, model.Moment(x.from.UnixMilli())))
					return
				}
			}
		}
	}
}

// checkRules fails if live evaluation no longer uses the planned rules and scopes.
func (r *backfillRun) checkRules() error {
	current := r.catalog.Groups()
	for _, g := range r.plan.groups {
		if i := slices.IndexFunc(current, func(s GroupSpec) bool { return s.Name == g.spec.Name && s.equal(g.spec) }); i >= 0 {
			if a, err := r.catalog.AccessOf(current[i].Origin); err == nil && a.Reads.String() == g.access.Reads.String() && a.Owns.String() == g.access.Owns.String() {
				continue
			}
		}
		return fmt.Errorf("group %q was changed or removed during the backfill; start the backfill again", g.spec.Name)
	}
	return nil
}

// report stores the status. It fails with errBackfillEnded if the backfill has been canceled.
func (r *backfillRun) report(ctx context.Context) error {
	r.mu.Lock()
	status := r.mu.status
	r.mu.Unlock()
	_, err := r.update(ctx, status.ID, func(stored *Backfill) { *stored = status })
	return err
}
