package repairer

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/server/rules/internal/arrival"
	"github.com/strandline-db/strandline/server/rules/internal/backfill"
	"github.com/strandline-db/strandline/server/rules/internal/repair"
	"github.com/strandline-db/strandline/shard/model"
)

// PrepareFunc returns a new request without its slots and Rules, and a context with the scope and the quotas of the group.
// The request is nil while the group is suspended. It is called concurrently with live evaluation.
type PrepareFunc func(context.Context) (context.Context, *backfill.Repair)

// Run is the state of a group from its start on this node until it stops or changes. It is safe for concurrent use.
type Run struct {
	*repair.Ledger
	ctx     context.Context
	prepare PrepareFunc
	log     *slog.Logger
	// orderDependent is from the last backfill.RepairResult.
	orderDependent atomic.Pointer[[]bool]

	// Only the goroutine of Work uses these.
	cursor  uint64            // in the Arrivals
	offered map[string]uint64 // the revisions of the records that Adopt has received
}

// NewRun returns the Run of a group that stops when ctx ends.
func NewRun(ctx context.Context, ledger *repair.Ledger, prepare PrepareFunc, log *slog.Logger) *Run {
	return &Run{Ledger: ledger, ctx: ctx, prepare: prepare, log: log}
}

// IsOrderDependent reports whether the last repair has skipped the recording rule at an index, because it reads its own
// output or that of a later rule.
func (r *Run) IsOrderDependent(rule int) bool {
	skipped := r.orderDependent.Load()
	return skipped != nil && rule < len(*skipped) && (*skipped)[rule]
}

// adopt continues the removed rules that the group now has.
func (r *Run) adopt(removed []removedRules, from Arrivals, now time.Time) {
	previous := r.offered
	r.offered = make(map[string]uint64, len(removed))
	for _, old := range removed {
		r.offered[old.key] = old.revision
		if revision, known := previous[old.key]; known && revision == old.revision {
			continue
		}
		if r.Adopt(old.record(), now.UnixMilli()) {
			unsaved, _ := from.Since(groupOf(old.key), 0)
			r.Observe(unsaved, now.UnixMilli())
			r.cursor = 0
		}
	}
}

func (r *Run) observe(from Arrivals, group uint64, now time.Time) {
	var arrivals []arrival.Arrival
	arrivals, r.cursor = from.Since(group, r.cursor)
	r.Observe(arrivals, now.UnixMilli())
}

// repair recomputes the outdated results. It ends early if the group stops.
func (r *Run) repair(ctx context.Context, o *Options) {
	if r.ctx.Err() != nil || !r.Due(o.Clock.Now().UnixMilli()) {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()

	ctx, request := r.prepare(ctx)
	if request == nil {
		return
	}

	task := r.Start(o.Clock.Now().UnixMilli())
	request.Rules = task.Rules
	request.Missed = task.Missed

	var outcome repair.Outcome
	for _, part := range task.Parts {
		request.Part = part
		res, err := o.Evaluator.Repair(ctx, request)
		for i, hashes := range res.Series {
			r.AddSeries(i, hashes, len(hashes))
		}
		r.orderDependent.Store(&res.OrderDependent)
		o.Written.Add(float64(res.Written))
		if ctx.Err() == nil {
			r.logResult(part.Span, res, err)
		}

		outcome = combine(outcome, res.Outcome)
		if err != nil {
			outcome.Failed = true
			break
		}
	}
	r.Finish(task, outcome, o.Clock.Now().UnixMilli())
}

// combine adds the outcome of the next part to that of the previous ones.
func combine(o, next repair.Outcome) repair.Outcome {
	o.Extended = next.Extended
	o.Blocked = o.Blocked.Union(next.Blocked)
	o.Deleted = o.Deleted || next.Deleted
	o.Postponed = o.Postponed.Union(next.Postponed)
	o.PostponedUntil = max(o.PostponedUntil, next.PostponedUntil)
	return o
}

func (r *Run) logResult(slots repair.Span, res backfill.RepairResult, err error) {
	switch span := model.Span(slots.From, slots.To); {
	case err != nil:
		r.log.Warn("failed to repair rule results; retrying later", "between", span, "err", err)
	case len(res.Warnings) > 0:
		r.log.Warn("some rule results cannot be repaired", "between", span, "reason", strings.Join(res.Warnings, "; "))
	default:
		r.log.Debug("repaired rule results", "between", span, "samples", res.Written)
	}
}
