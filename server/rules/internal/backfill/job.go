package backfill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// maxBatchRetries is the number of consecutive temporary errors, one second apart, that a backfill tolerates.
	maxBatchRetries = 60
	// maxFlushRetries is the same for model.ErrHistoryFull. The flush that ends it can wait for other flushes.
	maxFlushRetries = 3600
	maxWarnings     = 16
)

// job is a backfill that runs on this node.
type job struct {
	*Service
	plan              *plan
	recompute, dryRun bool           // see Request
	ignoreDeletions   bool           // likewise
	repair            *repairState   // nil unless it is a repair
	skipped           skippedResults // only the goroutine of run uses it
	changes           largeChanges   // likewise
	mu                struct {
		sync.Mutex
		status Status
		warned []string // the kinds of the warnings
	}
}

// run executes the plan. It reports progress until that has ended, and then the outcome.
func (j *job) run(ctx context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		for clock.Sleep(ctx, j.host.Clock, progressInterval) {
			if err := j.checkRules(); err != nil {
				cancel(err)
			} else if err := j.report(ctx); errors.Is(err, ErrEnded) {
				cancel(err)
			}
		}
	})
	if !j.recompute {
		j.checkUnfilled(ctx)
	}
	err := j.execute(ctx)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	cancel(nil)
	reporter.Wait()
	j.checkInputs() // retention has advanced in the meantime

	s := &j.mu.status // no other goroutine is left
	j.checkOutdated()
	s.Warnings = append(s.Warnings, j.skipped.warnings()...)
	switch {
	case err != nil:
		s.State = Failed
		s.Error = fmt.Sprintf("%.2000v", err)
	case len(s.Warnings) > 0:
		s.State = Partial
	default:
		s.State = Succeeded
	}
	if err := j.report(context.WithoutCancel(ctx)); err == nil {
		j.host.Logger.Info("backfill ended", "id", s.ID, "state", s.State, "samples", s.SamplesWritten,
			"replaced", s.SamplesReplaced, "dry_run", j.dryRun, "user", s.CreatedBy, "err", s.Error)
	} else if !errors.Is(err, ErrEnded) {
		j.host.Logger.Warn("failed to store the outcome of a backfill", "id", s.ID, "state", s.State, "cause", s.Error, "err", err)
	}
}

// execute runs all batches. It retries one after a temporary error, usually with fewer steps.
func (j *job) execute(ctx context.Context) error {
	for retries, flushRetries := 0, 0; ; {
		g, steps := j.plan.nextBatch()
		if g == nil {
			return nil
		}
		err := j.runBatch(ctx, g, steps)
		switch {
		case err == nil:
			retries = 0
			flushRetries = 0
			continue
		case errors.Is(err, model.ErrHistoryFull) && flushRetries < maxFlushRetries && clock.Sleep(ctx, j.host.Clock, time.Second):
			flushRetries++
		case query.KindOf(err) == query.Unavailable && retries < maxBatchRetries && clock.Sleep(ctx, j.host.Clock, time.Second):
			retries++
			if errors.Is(err, errNotEvaluated) { // The group is starting or moving, so the size of the batch is not the cause.
				continue
			}
		case !exceedsLimit(err) || steps == 1:
			return fmt.Errorf("group %q at %s: %w", g.spec.Name, model.Moment(g.next.UnixMilli()), err)
		}
		g.steps = max(1, steps/4)
	}
}

// runBatch evaluates the next slots of a group, and advances the group if that succeeds.
func (j *job) runBatch(ctx context.Context, g *plannedGroup, steps int) error {
	last := g.next.Add(time.Duration(steps-1) * g.spec.Interval)
	if err := j.awaitLive(ctx, g, last); err != nil {
		return err
	}
	select {
	case j.turn <- struct{}{}:
		defer func() { <-j.turn }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	b := &batch{Service: j.Service, group: g, start: g.next.Add(-g.spec.Offset), steps: steps, warn: j.warn, repair: j.repair}
	if j.recompute {
		b.recompute = &recomputation{dryRun: j.dryRun, ignoreDeletions: j.ignoreDeletions, obstacles: map[*plannedRule][]obstacle{}}
	}
	err := b.run(ctx)
	j.mu.Lock()
	defer j.mu.Unlock()
	s := &j.mu.status
	s.SamplesWritten += b.written
	if j.recompute && (err == nil || !j.dryRun) { // A dry run finds the same results again when it repeats a batch.
		s.SamplesReplaced += b.recompute.replaced
	}
	if err != nil {
		return err
	}
	s.Evaluations += int64(steps * len(g.rules))
	s.FailedEvaluations += b.failed
	s.SamplesKept += b.kept
	if j.recompute {
		for _, x := range b.recompute.skipped {
			j.skipped.add(x)
			s.SamplesNotRecomputed += x.kept
		}
		j.changes.add(b.recompute.changes)
		if j.changes.count > 0 {
			s.LargeChanges = j.changes.count
			s.LargestChange = j.changes.largest.String()
		}
	}
	g.next = last.Add(g.spec.Interval)
	if b.largest < maxBatchSamples/2 {
		g.steps = min(2*g.steps, maxBatchSteps)
	}
	return nil
}

// awaitLive waits until live evaluation has finished or skipped a slot. The last write wins, so a backfill could
// otherwise overwrite a result that is stored after it has looked for it.
func (j *job) awaitLive(ctx context.Context, g *plannedGroup, slot time.Time) error {
	for !g.live.After(slot) {
		g.live = g.spec.Live.NextSlot(ctx)
		if g.live.IsZero() {
			return errNotEvaluated
		}
		if !g.live.After(slot) && !clock.Sleep(ctx, j.host.Clock, time.Second) {
			return ctx.Err()
		}
	}
	return nil
}

// warn adds a warning to the status. It keeps the first of each kind.
func (j *job) warn(kind, text string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.mu.warned) < maxWarnings && !slices.Contains(j.mu.warned, kind) {
		j.mu.warned = append(j.mu.warned, kind)
		j.mu.status.Warnings = append(j.mu.status.Warnings, fmt.Sprintf("%.2000s", text))
	}
}

// checkInputs warns if the rules do not read the same samples as live evaluation would have.
func (j *job) checkInputs() {
	for _, g := range j.plan.groups {
		for _, x := range g.rules {
			if cutoff := j.removedBefore(x); x.from.Add(-x.back).UnixMilli() < cutoff && !j.recompute {
				j.warn("retention", fmt.Sprintf("retention may have removed samples that %s reads, so its results before %s can be missing or inexact",
					x.spec.Name, model.Moment(cutoff+x.back.Milliseconds())))
			}
			if x.ahead > g.spec.Offset {
				j.warn("future", x.spec.Name+" reads samples after its evaluation time, which live evaluation would not have seen")
			}
		}
	}
}

// checkUnfilled warns if a rule reads the output of a rule that is not evaluated, and that has no history.
func (j *job) checkUnfilled(ctx context.Context) {
	for _, g := range j.plan.groups {
		for _, x := range g.rules {
			for _, matchers := range x.unfilled {
				selector := &parser.VectorSelector{LabelMatchers: matchers}
				v, _, err := j.host.Query(g.spec.Access.For(x.spec.Query).Context(ctx), "count("+selector.String()+")", x.from)
				if err != nil || len(v) == 0 {
					j.warn("input", fmt.Sprintf("%s reads %s, for which no samples were found at %s; alerts, paused rules and rules that you cannot edit are not backfilled",
						x.spec.Name, selector, model.Moment(x.from.UnixMilli())))
					return
				}
			}
		}
	}
}

// checkRules fails if live evaluation no longer uses the planned rules and scopes.
func (j *job) checkRules() error {
	for _, g := range j.plan.groups {
		if err := g.checkUnchanged(); err != nil {
			return err
		}
	}
	return nil
}

// report stores the status. It fails with ErrEnded if the backfill has been canceled.
func (j *job) report(ctx context.Context) error {
	j.mu.Lock()
	status := j.mu.status
	j.mu.Unlock()
	_, err := j.update(ctx, status.ID, func(stored *Status) { *stored = status })
	return err
}
