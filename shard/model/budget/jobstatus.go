package budget

import "time"

// JobState is what a job is doing.
type JobState string

// The states of a job.
const (
	JobRunning   JobState = "running"
	JobWaiting   JobState = "waiting"
	JobPostponed JobState = "postponed"
)

// JobStatus describes a job that has not finished.
type JobStatus struct {
	Kind        JobKind
	Shard       int // or NoShard
	State       JobState
	WaitingFor  string
	Since       time.Time
	Done, Total int64 // units of work; Total is 0 if it is unknown
	Bytes       int64 // charged memory

	// These are set only for a postponed job.
	Until   time.Time
	Crashes int
}

// JobTotals describe the finished runs of one kind of job.
type JobTotals struct {
	Completed, Failed, Canceled int64
	Duration                    time.Duration // including waits
	PeakBytes                   int64         // the most memory that one run was charged for
}

func (t *JobTotals) add(result jobResult, duration time.Duration, peakBytes int64) {
	t.Duration += duration
	t.PeakBytes = max(t.PeakBytes, peakBytes)
	switch result {
	case jobCompleted:
		t.Completed++
	case jobCanceled:
		t.Canceled++
	case jobFailed, jobPanicked:
		t.Failed++
	}
}

// Totals returns the totals of a kind since the registry was created.
func (js *Jobs) Totals(kind JobKind) JobTotals {
	if js == nil {
		return JobTotals{}
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	return js.mu.totals[kind]
}

// Status returns the running and waiting jobs, oldest first, and then the postponed ones.
func (js *Jobs) Status() (all []JobStatus) {
	if js == nil {
		return nil
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, j := range js.mu.active {
		all = append(all, j.statusLocked())
	}
	return append(all, js.postponedLocked()...)
}

func (j *Job) statusLocked() JobStatus {
	s := JobStatus{Kind: j.kind, Shard: j.shard, State: JobRunning, Since: j.since, Total: j.total.Load(), Bytes: j.read.account.granted.Load()}
	s.Done = min(j.done.Load(), s.Total)
	if len(j.waits) > 0 {
		s.State = JobWaiting
		s.WaitingFor = j.waits[0]
	}
	return s
}
