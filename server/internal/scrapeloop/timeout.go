package scrapeloop

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"
)

// maxTimerDelay is how late a timeout can be noticed before this process counts as its cause.
const maxTimerDelay = time.Second

// ErrPaused means that a scrape has timed out while this process was not running, so the target may have responded in time.
var ErrPaused = errors.New("this process was paused or had no CPU time until after the scrape timeout")

// timeout cancels a scrape after it has run for a total duration.
type timeout struct {
	timer     *time.Timer
	created   time.Time
	deadline  atomic.Int64  // while it runs, as the duration since created
	remaining time.Duration // while it is stopped; negative after it has expired
}

// newTimeout returns a running timeout.
func newTimeout(d time.Duration, cancel context.CancelCauseFunc) *timeout {
	t := &timeout{created: time.Now()}
	t.deadline.Store(int64(d))
	t.timer = time.AfterFunc(d, func() { cancel(timeoutError(-t.untilDeadline())) })
	return t
}

func (t *timeout) untilDeadline() time.Duration {
	return time.Duration(t.deadline.Load()) - time.Since(t.created)
}

func (t *timeout) stop() {
	t.timer.Stop()
	t.remaining = t.untilDeadline()
}

// resume fails if the timeout has expired.
func (t *timeout) resume() error {
	if t.remaining <= 0 {
		return timeoutError(-t.remaining)
	}
	t.deadline.Store(int64(time.Since(t.created) + t.remaining))
	t.timer.Reset(t.remaining)
	return nil
}

// timeoutError returns the error for a timeout that was noticed after a delay.
func timeoutError(delay time.Duration) error {
	if delay > maxTimerDelay {
		return ErrPaused
	}
	return context.DeadlineExceeded
}

// timedBody runs the timeout of a scrape only while it waits for the target. The time for parsing does not count,
// so that a busy server does not report healthy targets as down.
type timedBody struct {
	ctx   context.Context // canceled by timer
	body  io.Reader
	timer *timeout // stopped
}

func (b *timedBody) Read(p []byte) (int, error) {
	if err := b.timer.resume(); err != nil {
		return 0, err
	}
	n, err := b.body.Read(p)
	b.timer.stop()
	if errors.Is(err, context.Canceled) {
		err = cmp.Or(context.Cause(b.ctx), err)
	}
	return n, err
}
