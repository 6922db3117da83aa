package client

import (
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/strandline-db/strandline/server/live/frame"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// maxReloadSteps is the maximum number of steps per range query.
	maxReloadSteps = 256
	// reloadPause is the pause after a reload, as a multiple of the duration of its successful queries.
	reloadPause = 10
	// reportAfter is the number of consecutive transient failures after which the caller is notified.
	reportAfter = 8
)

// rangeDependent matches the functions that have other values in a range query than in a live step.
var rangeDependent = regexp.MustCompile(`(?i)\b(start|end|step|range)\s*\(`)

// stepRange is the steps between two times, inclusive. All fields are in milliseconds.
type stepRange struct{ from, to, step int64 }

// changed schedules a reload of the steps that a heartbeat has reported.
func (s *Subscription) changed(from, to frame.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.first == 0 || s.mu.step <= 0 {
		return
	}
	r := stepRange{int64(from), int64(to), s.mu.step}
	if pending := s.mu.changed; pending != nil {
		r.from = min(r.from, pending.from)
		r.to = max(r.to, pending.to)
	}
	s.mu.changed = &r
	if !s.mu.reloading {
		s.mu.reloading = true
		s.c.done.Go(s.reloadChanged)
	}
}

// takeChanged returns the changed steps that are within the history, or nil to end reloadChanged.
func (s *Subscription) takeChanged() *stepRange {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.mu.changed
	s.mu.changed = nil
	s.mu.reloading = r != nil
	if r != nil {
		r.from = max(r.from, s.mu.first, s.mu.cursor-(maxHistory-1)*r.step)
		r.to = min(r.to, s.mu.cursor)
	}
	return r
}

// reloadChanged runs one reload at a time, so that an older result never replaces a newer one.
func (s *Subscription) reloadChanged() {
	for r := s.takeChanged(); r != nil; r = s.takeChanged() {
		cost := s.reload(*r)
		if !clock.Sleep(s.ctx, clock.Real{}, reloadPause*cost) {
			return
		}
	}
}

// reload queries steps in batches, and delivers those that differ. A failure halves the batch, because
// it may be too large or contain a failing step. reload returns the duration of the successful queries.
func (s *Subscription) reload(r stepRange) (cost time.Duration) {
	maxSteps := int64(maxReloadSteps)
	if rangeDependent.MatchString(s.sub.Query) {
		maxSteps = 1
	}
	size := maxSteps
	failures := 0
	for r.from <= r.to {
		batch := stepRange{r.from, min(r.to, r.from+(size-1)*r.step), r.step}
		began := time.Now()
		steps, err := s.c.query(s.ctx, s.sub.Query, batch)
		failure, responded := errors.AsType[*Error](err)
		switch {
		case s.ctx.Err() != nil:
			return cost
		case err == nil:
			cost += time.Since(began)
			size = min(2*size, maxSteps)
		case errors.Is(err, errReloadRejected):
			s.reportOutdated(r, err)
			return cost
		case !responded || failure.passing():
			failures++
			if failures == reportAfter {
				s.reportOutdated(r, err)
			}
			size = max(size/2, 1)
			s.c.backOff(failures)
			continue
		case batch.from < batch.to:
			size /= 2
			continue
		default:
			steps = []reloadedStep{{Update{Time: time.UnixMilli(batch.from), Err: failure}, failedStep}}
		}
		for _, step := range steps {
			s.correct(step)
		}
		failures = 0
		r.from = batch.to + r.step
	}
	return cost
}

// reportOutdated notifies the caller that steps could not be reloaded.
func (s *Subscription) reportOutdated(r stepRange, cause error) {
	format := func(t int64) string { return time.UnixMilli(t).UTC().Format(time.RFC3339Nano) }
	message := fmt.Sprintf("steps from %s to %s may be missing late samples, because reloading them failed: %v", format(r.from), format(r.to), cause)
	s.push(Update{Time: time.UnixMilli(r.to), Err: &Error{"unavailable", message}})
}

// correct queues a reloaded step if it differs from the previous version. It waits while the queue is
// half full, so that a reload does not displace other updates.
func (s *Subscription) correct(step reloadedStep) {
	for s.ctx.Err() == nil && !s.tryCorrect(step) {
		select {
		case <-s.popped:
		case <-s.ctx.Done():
		}
	}
}

func (s *Subscription) tryCorrect(step reloadedStep) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.mu.history.at(step.Time.UnixMilli())
	if v.digest == step.digest {
		return true
	}
	if 2*len(s.mu.queue) >= s.c.opts.Buffer {
		return false
	}
	v.digest = step.digest
	v.rev++
	step.Rev = v.rev
	s.pushLocked(step.Update)
	return true
}
