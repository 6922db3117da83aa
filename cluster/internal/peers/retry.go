package peers

import (
	"context"
	"time"
)

const AttemptWait = time.Second // for an answer, if no leader is known; doubles

const ChangeWait = 5 * time.Second // for one change of a group's members

const HelloWait = time.Second // for who a node is

const RetryWait = 20 * time.Millisecond // between attempts; see also retryDelay

// Pause waits a little before a try again; an error if ctx ends first.
func Pause(ctx context.Context) error {
	select {
	case <-time.After(RetryWait):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Retry calls fn until it succeeds or ctx ends, and returns its last error.
func Retry(ctx context.Context, fn func() error) error {
	for {
		err := fn()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}
