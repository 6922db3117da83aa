package budget

import (
	"context"
	"slices"
	"sync/atomic"
	"time"
)

// NoShard is the shard of a job that does not work on a single shard.
const NoShard = -1

// jobKey identifies the repeated runs of the same work.
type jobKey struct {
	kind  JobKind
	shard int
}

// Job is one run of a job. It is safe for concurrent use. All methods of a nil *Job do nothing.
type Job struct {
	jobKey
	jobs        *Jobs
	read        *Read
	since       time.Time
	hasSlot     bool // its own, or that of an enclosing job
	done, total atomic.Int64

	slots []slot // only for the goroutine of Jobs.Run

	// The remaining fields are guarded by Jobs.mu.
	waits   []string
	nextLog time.Duration // the age at which the job is logged again; 0 if it has not been logged
}

type jobContextKey struct{}

// JobOf returns the innermost job of a context, or nil.
func JobOf(ctx context.Context) *Job {
	j, _ := ctx.Value(jobContextKey{}).(*Job)
	return j
}

// AddTotal announces n more units of work. The job chooses the unit, such as bytes or series.
func (j *Job) AddTotal(n int64) {
	if j != nil {
		j.total.Add(n)
	}
}

// Advance records that n more units of work are done. It takes no lock.
func (j *Job) Advance(n int64) {
	if j != nil {
		j.done.Add(n)
	}
}

// Wait reports the job as waiting until resume is called, which must happen exactly once. The reason
// completes the phrase "waiting for". The job keeps its slot and its memory.
func (j *Job) Wait(reason string) (resume func()) {
	if j == nil {
		return func() {}
	}
	j.jobs.mu.Lock()
	defer j.jobs.mu.Unlock()
	j.waits = append(j.waits, reason)
	return func() {
		j.jobs.mu.Lock()
		defer j.jobs.mu.Unlock()
		i := slices.Index(j.waits, reason)
		j.waits = slices.Delete(j.waits, i, i+1)
	}
}

// peakBytes returns the most memory that the job has been charged for.
func (j *Job) peakBytes() int64 {
	a := j.read.account
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	return a.peak
}

type requestedKey struct{}

// OnRequest returns a context for work that an administrator has explicitly requested. Its jobs are never postponed.
func OnRequest(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestedKey{}, true)
}
