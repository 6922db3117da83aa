package s3

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// minAttempts applies to every temporary error, even if a single attempt outlasts the retry period.
	minAttempts = 3
	// The retry periods start at a request's first failure.
	outageRetryPeriod   = time.Minute
	throttleRetryPeriod = 3 * time.Minute

	minBackoff = 200 * time.Millisecond
	maxBackoff = 10 * time.Second
)

// permanentError marks an error that retry must return immediately.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// retry calls attempt until it succeeds, fails permanently or has failed for the whole retry period.
// If ctx ends first, retry returns the last error that the cancellation did not cause, if there is one.
func (s *store) retry(ctx context.Context, attempt func() error) error {
	var (
		last         error
		firstFailure time.Time
		period       time.Duration
	)
	for n := 1; ; n++ {
		err := attempt()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return cmp.Or(last, err)
		}
		if last = err; n == 1 {
			firstFailure = time.Now()
		}
		p, temporary := s.retryPeriod(err)
		if period = max(period, p); !temporary || n >= minAttempts && time.Since(firstFailure) >= period {
			return err
		}
		backoff := clock.Backoff(minBackoff, maxBackoff, n-1) // The first retry is immediate.
		if !clock.Sleep(ctx, clock.Real{}, backoff/2+rand.N(backoff/2+1)) {
			return err
		}
	}
}

// retryPeriod reports whether err is temporary, and for how long to retry after it.
func (s *store) retryPeriod(err error) (_ time.Duration, temporary bool) {
	if _, ok := errors.AsType[permanentError](err); ok {
		return 0, false
	}
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return responseRetryPeriod(response)
	}
	if !s.reached.Load() { // a wrong endpoint is more likely than an outage
		return 0, true
	}
	return outageRetryPeriod, true
}

func responseRetryPeriod(r minio.ErrorResponse) (_ time.Duration, temporary bool) {
	status := r.StatusCode
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable ||
		strings.HasPrefix(r.Code, "SlowDown") || strings.Contains(r.Code, "Throttl") || r.Code == "RequestLimitExceeded" {
		return throttleRetryPeriod, true
	}
	switch r.Code {
	case minio.InternalError, "RequestTimeout", "RequestError", "IncompleteBody", "BadDigest", "OperationAborted":
		return outageRetryPeriod, true
	case "ExpiredToken": // the next attempt may have new credentials
		return 0, true
	case minio.AuthorizationHeaderMalformed, minio.InvalidRegion, minio.AccessDenied:
		return 0, r.Region != "" // minio-go uses the reported region for the next attempt
	}
	const statusClientClosedRequest = 499 // sent by nginx
	if status == http.StatusRequestTimeout || status == statusClientClosedRequest ||
		status >= 500 && status != http.StatusNotImplemented && status != http.StatusInsufficientStorage {
		return outageRetryPeriod, true
	}
	return 0, false
}
