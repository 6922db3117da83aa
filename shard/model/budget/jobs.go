package budget

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/wal/clock"
)

// JobOptions configure a registry of jobs. A zero field selects the default.
type JobOptions struct {
	// Reads is charged for the jobs that select series like a query. Default: no limit.
	Reads *Budget
	// Slots is the number of jobs that run concurrently in each of three groups: block rewrites, seals and hashes. Default: 1.
	Slots int
	// Clock is the system clock by default.
	Clock clock.Clock
	// Logger, if set, receives the progress of long jobs.
	Logger *slog.Logger
}

// Jobs is the registry through which all jobs of a process run. It is safe for concurrent use. A nil
// *Jobs runs every job immediately and records nothing.
type Jobs struct {
	opts   JobOptions
	memory *Budget // has no limit; for the jobs with a bounded working set
	slots  [lanes]chan struct{}

	mu struct {
		sync.Mutex
		active []*Job // oldest first
		totals [jobKinds]JobTotals
	}
}

// NewJobs returns an empty registry.
func NewJobs(o JobOptions) *Jobs {
	o.Slots = cmp.Or(o.Slots, 1)
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.Real{})
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	js := &Jobs{opts: o, memory: New(Options{Clock: o.Clock})}
	for l := noLane + 1; l < lanes; l++ {
		js.slots[l] = make(chan struct{}, o.Slots)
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
func (js *Jobs) Run(ctx context.Context, kind JobKind, shard int, fn func(context.Context) error) (err error) {
	if js == nil {
		return fn(ctx)
	}
	jobCtx, j := js.begin(ctx, jobKey{kind, shard})
	defer func() { js.end(j, err, ctx.Err() != nil) }()

	if slots := js.slots[kind.traits().lane]; slots != nil && !j.hasSlot {
		if err := j.acquireSlot(jobCtx, slots); err != nil {
			return err
		}
		defer func() { <-slots }()
	}
	return fn(jobCtx)
}

// begin registers a job.
func (js *Jobs) begin(ctx context.Context, key jobKey) (context.Context, *Job) {
	j := &Job{jobKey: key, jobs: js, since: js.opts.Clock.Now()}
	if parent := JobOf(ctx); parent != nil {
		j.hasSlot = parent.hasSlot
	}
	req := Request{Client: "jobs", What: key.kind.String()}
	if key.kind.traits().reads && js.opts.Reads != nil {
		ctx, j.read = js.opts.Reads.Hold(ctx, req)
	} else {
		// The job has its own account, even inside another job.
		ctx, j.read = js.memory.Hold(context.WithValue(ctx, readKey{}, nil), req)
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	js.mu.active = append(js.mu.active, j)
	return context.WithValue(ctx, jobContextKey{}, j), j
}

func (j *Job) acquireSlot(ctx context.Context, slots chan<- struct{}) error {
	resume := j.Wait("other jobs")
	defer resume()
	select {
	case slots <- struct{}{}:
		j.hasSlot = true
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// end releases the memory of a job and records its result.
func (js *Jobs) end(j *Job, err error, canceled bool) {
	peak := j.peakBytes()
	j.read.Close()

	js.mu.Lock()
	defer js.mu.Unlock()
	js.mu.active = slices.DeleteFunc(js.mu.active, func(x *Job) bool { return x == j })
	t := &js.mu.totals[j.kind]
	t.PeakBytes = max(t.PeakBytes, peak)
	t.Duration += js.opts.Clock.Now().Sub(j.since)
	switch {
	case err == nil:
		t.Completed++
	case canceled:
		t.Canceled++
	default:
		t.Failed++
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
