package model

import (
	"cmp"
	"errors"
	"fmt"
	"syscall"
)

// Errors that callers can test for with errors.Is. Each comment gives the HTTP status code that the
// server returns for the error.
var (
	// ErrBadLabels means that a series has malformed labels. 400; the sender must not retry.
	ErrBadLabels = errors.New("bad labels")
	// ErrBadSample means that a sample is invalid, such as a malformed histogram. 400.
	ErrBadSample = errors.New("bad sample")
	// ErrBadMetadata means that a metric's name or description is too long. 400.
	ErrBadMetadata = errors.New("bad metadata")
	// ErrTooOld means that a sample is older than the retention period. 400.
	ErrTooOld = errors.New("sample is older than the retention")
	// ErrTooNew means that a sample is too far in the future. 400.
	ErrTooNew = errors.New("sample is too far in the future")
	// ErrSeriesLimit means that a new series would exceed a limit on active series. 400, so that
	// the sender drops the new series instead of delaying its existing ones with retries.
	ErrSeriesLimit = errors.New("limit of active series reached")
	// ErrOverloaded means that a queue is full. 503 with Retry-After.
	ErrOverloaded = errors.New("overloaded, try again")
	// ErrUnavailable means that no leader or no quorum was reachable. The request may or may not
	// have taken effect, and is safe to retry.
	ErrUnavailable = errors.New("not enough replicas can be reached, try again")
	// ErrReadOnly means that the disk is full or nearly full. 503 with Retry-After.
	ErrReadOnly = errors.New("storage is read-only")
	// ErrClosed means that the engine is closed or closing. 503.
	ErrClosed = errors.New("storage is closed")
	// ErrFailed means that an fsync or a WAL write failed, and the process must be restarted. 503.
	ErrFailed = errors.New("storage has failed and must be restarted")
	// ErrVersion means that a file was written by a newer version in an unsupported format. The
	// file is not corrupt.
	ErrVersion = errors.New("the format requires a newer version of strandline")
	// ErrLimit means that a query exceeded a limit. *LimitError wraps it. 422.
	ErrLimit = errors.New("query limit exceeded")
)

// LimitError describes a limit that was exceeded.
type LimitError struct {
	What   string // "series", "samples", "concurrent queries", "response bytes"
	Limit  int64
	Flag   string // the setting that raises it
	Whose  string // what exceeded the limit; default: the query
	Remedy string // alternative to raising the limit; default: narrow the selection
}

func (e *LimitError) Error() string {
	return fmt.Sprintf("%s exceeds the limit of %d %s; %s or raise %s", cmp.Or(e.Whose, "query"), e.Limit, e.What,
		cmp.Or(e.Remedy, "narrow the selection"), e.Flag)
}

// Unwrap makes errors.Is(err, ErrLimit) true.
func (e *LimitError) Unwrap() error { return ErrLimit }

// CorruptionError reports the location of corrupt data in a file.
type CorruptionError struct {
	Path   string
	Offset int64 // 0 if the error concerns the whole file, such as one that is missing or misplaced
	Err    error // the cause
}

func (e *CorruptionError) Error() string {
	if e.Offset == 0 {
		return fmt.Sprintf("%s: %v", e.Path, e.Err)
	}
	return fmt.Sprintf("%s: corrupt at byte %d: %v", e.Path, e.Offset, e.Err)
}

// Unwrap returns the cause.
func (e *CorruptionError) Unwrap() error { return e.Err }

// IsDamage reports whether err indicates corruption: a checksum mismatch or an unreadable disk
// sector.
func IsDamage(err error) bool {
	var damage *CorruptionError
	return errors.As(err, &damage) && !errors.Is(err, ErrVersion) || errors.Is(err, syscall.EIO)
}
