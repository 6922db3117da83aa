package client

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// Policy decides whether and when a failed operation is repeated.
type Policy struct {
	// Patience returns how long after the first failure an attempt that ended with an error is repeated. 0 means never.
	Patience func(error) time.Duration
	// MinBackoff and MaxBackoff limit the delay, unless the server requests a longer one. Defaults: 100ms and 5s.
	MinBackoff, MaxBackoff time.Duration
	// Retrying, if it is set, is called before each delay.
	Retrying func(err error, failingFor time.Duration)
}

// Run calls attempt until it succeeds or the policy stops, and returns its last error.
func (p Policy) Run(ctx context.Context, attempt func() error) error {
	var firstFailure time.Time
	for n := 1; ; n++ {
		err := attempt()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if n == 1 {
			firstFailure = time.Now()
		}
		failingFor := time.Since(firstFailure)
		patience := p.Patience(err)
		if failingFor >= patience {
			return err
		}
		if p.Retrying != nil {
			p.Retrying(err, failingFor)
		}
		if !clock.Sleep(ctx, clock.Real{}, min(p.delay(n, err), patience)) {
			return context.Cause(ctx)
		}
	}
}

func (p Policy) delay(failures int, err error) time.Duration {
	delay := clock.Backoff(cmp.Or(p.MinBackoff, 100*time.Millisecond), cmp.Or(p.MaxBackoff, 5*time.Second), failures)
	if status, ok := errors.AsType[*StatusError](err); ok {
		return max(delay, status.RetryAfter)
	}
	return delay
}

// Patience returns how long Policy retries: 4 times Timeout.
func (c *Client) Patience() time.Duration { return 4 * c.timeout() }

// Policy returns the policy for a step of a transfer that is safe to repeat. It retries temporary errors, but only if
// the server has responded before, so that a wrong address fails immediately.
func (c *Client) Policy() Policy {
	return Policy{
		Patience: func(err error) time.Duration {
			if IsTemporary(err) && c.Responded() {
				return c.Patience()
			}
			return 0
		},
		Retrying: func(err error, failingFor time.Duration) {
			if failingFor >= c.tick() || IsTimeout(err) {
				c.notify("retrying after an error: " + err.Error())
			}
		},
	}
}

// briefPolicy returns the policy for a single request, whose user is waiting for the result or the error. It retries
// for Timeout/15 after a lost connection, an error of a proxy, or a response that requests a short delay.
func (c *Client) briefPolicy() Policy {
	patience := c.timeout() / 15
	return Policy{Patience: func(err error) time.Duration {
		if !IsTemporary(err) || IsTimeout(err) || isDialError(err) && !c.Responded() {
			return 0
		}
		status, ok := errors.AsType[*StatusError](err)
		if ok && (status.RetryAfter > patience || status.RetryAfter == 0 && status.Code != http.StatusBadGateway) {
			return 0
		}
		return patience
	}}
}

// isDialError reports whether no connection could be made.
func isDialError(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}
