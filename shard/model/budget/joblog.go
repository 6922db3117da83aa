package budget

import (
	"cmp"
	"fmt"
	"time"
)

// A job is first logged after longJob. The interval then doubles, up to maxLogInterval.
const (
	longJob        = time.Minute
	maxLogInterval = time.Hour
)

// LogProgress logs the jobs that have been running or waiting for a long time. It should be called
// several times per minute.
func (js *Jobs) LogProgress() {
	now := js.opts.Clock.Now()
	for _, s := range js.takeLongJobs(now) {
		attrs := jobKey{s.Kind, s.Shard}.logAttrs("duration", now.Sub(s.Since).Round(time.Second), "memory_bytes", s.Bytes)
		if s.Total > 0 {
			attrs = append(attrs, "progress", fmt.Sprintf("%d%%", 100*s.Done/s.Total))
		}
		if s.State == JobWaiting {
			attrs = append(attrs, "waiting_for", s.WaitingFor)
		}
		js.opts.Logger.Info("background job is in progress", attrs...)
	}
}

// takeLongJobs returns the jobs that are due to be logged, and marks them as logged.
func (js *Jobs) takeLongJobs(now time.Time) (due []JobStatus) {
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, j := range js.mu.active {
		age := now.Sub(j.since)
		if age >= cmp.Or(j.nextLog, j.kind.traits().logAfter, longJob) {
			j.nextLog = age + min(age, maxLogInterval)
			due = append(due, j.statusLocked())
		}
	}
	return due
}

// logAttrs returns the attributes that identify a job, followed by more.
func (k jobKey) logAttrs(more ...any) []any {
	attrs := []any{"kind", k.kind.String()}
	if k.shard != NoShard {
		attrs = append(attrs, "shard", k.shard)
	}
	return append(attrs, more...)
}
