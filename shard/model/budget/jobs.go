package budget

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// jobsClient is the client of the reads of all jobs.
const jobsClient = "jobs"

// JobOptions configure a registry of jobs. A zero field selects the default.
type JobOptions struct {
	// Reads is charged for the jobs that select series like a query. Default: no limit.
	Reads *Budget
	// Clock is the system clock by default.
	Clock clock.Clock
	// Logger, if set, receives the postponements and the progress of long jobs.
	Logger *slog.Logger
}

// Jobs is the registry through which all jobs of a process run. It is safe for concurrent use. Run,
// Used, Status and Totals accept a nil *Jobs, which runs every job immediately and records nothing.
type Jobs struct {
	opts    JobOptions
	memory  *Budget // has only a soft limit; for the jobs with a bounded working set
	slots   [lanes]slot
	writer  slot                      // for block rewrites and seals together, while memory is scarce
	crashes atomic.Pointer[crashFile] // nil without TrackCrashes

	mu struct {
		sync.Mutex
		active    []*Job // oldest first
		postponed map[jobKey]postponement
		totals    [jobKinds]JobTotals
	}
}

// NewJobs returns an empty registry.
func NewJobs(o JobOptions) *Jobs {
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.Real{})
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	js := &Jobs{opts: o, memory: New(Options{Clock: o.Clock}), writer: make(slot, 1)}
	for l := noLane + 1; l < lanes; l++ {
		js.slots[l] = make(slot, 1)
	}
	return js
}

// Run calls fn as a job on the calling goroutine, and returns its error. The context of fn carries the Job
// and a Read. When fn returns, that context is canceled and the memory of the Read is released.
//
// Block rewrites, seals and hashes first wait for a slot, unless an enclosing job has one. To prevent deadlocks,
// the caller must take the locks that such jobs hold for their duration before it calls Run.
//
// Run returns ErrPostponed without calling fn if the job is postponed. The work is then still due.
func (js *Jobs) Run(ctx context.Context, kind JobKind, shard int, fn func(context.Context) error) error {
	if js == nil {
		return fn(ctx)
	}
	key := jobKey{kind, shard}
	var crashes *crashFile
	if mayPostpone(ctx, kind) {
		if js.Postponed(kind, shard) {
			return fmt.Errorf("%s: %w", kind, ErrPostponed)
		}
		crashes = js.crashes.Load()
	}

	jobCtx, j := js.begin(ctx, key)
	result := jobCanceled
	defer func() { js.end(j, result) }()
	if err := j.acquireSlots(jobCtx); err != nil {
		return err
	}

	crashes.begin(key)
	result = jobPanicked // Deferred calls also run before a panic ends the process.
	defer func() { crashes.end(key, result, js.opts.Clock.Now()) }()
	err := fn(jobCtx)
	result = resultOf(ctx, err)
	return err
}

// jobResult is how a run has ended.
type jobResult string

const (
	jobCompleted jobResult = "completed"
	jobFailed    jobResult = "failed"
	jobCanceled  jobResult = "canceled"
	jobPanicked  jobResult = "panicked"
)

func resultOf(ctx context.Context, err error) jobResult {
	switch {
	case err == nil:
		return jobCompleted
	case ctx.Err() != nil:
		return jobCanceled
	}
	return jobFailed
}

// begin registers a job.
func (js *Jobs) begin(ctx context.Context, key jobKey) (context.Context, *Job) {
	j := &Job{jobKey: key, jobs: js, since: js.opts.Clock.Now()}
	if parent := JobOf(ctx); parent != nil {
		j.hasSlot = parent.hasSlot
	}
	ctx = context.WithValue(ctx, jobContextKey{}, j)
	req := Request{Client: jobsClient, What: key.kind.String()}
	if key.kind.traits().reads && js.opts.Reads != nil {
		ctx, j.read = js.opts.Reads.Hold(ctx, req)
	} else {
		// The job has its own account, even inside another job.
		ctx, j.read = js.memory.Hold(context.WithValue(ctx, readKey{}, nil), req)
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	js.mu.active = append(js.mu.active, j)
	return ctx, j
}

// end releases the memory and the slots of a job, and records its result.
func (js *Jobs) end(j *Job, result jobResult) {
	peak := j.peakBytes()
	duration := max(0, js.opts.Clock.Now().Sub(j.since))
	j.read.Close()
	j.releaseSlots()

	js.mu.Lock()
	js.mu.active = slices.DeleteFunc(js.mu.active, func(x *Job) bool { return x == j })
	js.mu.totals[j.kind].add(result, duration, peak)
	logged := j.nextLog > 0
	js.mu.Unlock()

	if logged {
		js.opts.Logger.Info("background job has finished", j.logAttrs("result", result, "duration", duration.Round(time.Second), "peak_memory_bytes", peak)...)
	}
}

// Used returns the memory that jobs have reserved, in bytes. It excludes what is charged to JobOptions.Reads.
func (js *Jobs) Used() int64 {
	if js == nil {
		return 0
	}
	return js.memory.Used()
}

// RunJob is like Jobs.Run for a job that has a result.
func RunJob[T any](ctx context.Context, js *Jobs, kind JobKind, shard int, fn func(context.Context) (T, error)) (result T, err error) {
	err = js.Run(ctx, kind, shard, func(ctx context.Context) (err error) {
		result, err = fn(ctx)
		return err
	})
	return result, err
}
