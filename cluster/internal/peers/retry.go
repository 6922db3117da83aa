package peers

import (
	"context"
	"time"
)

// Timeouts of requests to other nodes.
const (
	// AttemptWait is the timeout of one attempt. It is well below the commit timeout, which leaves time to try
	// another node.
	AttemptWait = time.Second
	ChangeWait  = 5 * time.Second       // for one change of a group's members
	HelloWait   = time.Second           // for the response to a hello
	RetryWait   = 20 * time.Millisecond // between attempts
)

// Pause waits for RetryWait. It returns the cause of ctx if that ends first.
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
