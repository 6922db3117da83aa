package wal

import (
	"errors"
	"fmt"
)

var (
	// ErrFailed: a write or an fsync failed earlier; wrapped together with the cause.
	ErrFailed = errors.New("WAL has failed")
	// ErrClosed: the log is closed.
	ErrClosed = errors.New("WAL is closed")
	// ErrNotFound: there is no live entry at that index.
	ErrNotFound = errors.New("WAL entry not found")
	// ErrOrder: an entry's index does not follow the stream's last.
	ErrOrder = errors.New("WAL entries out of order")
	// ErrTooLarge: an entry is larger than a batch may be.
	ErrTooLarge = errors.New("WAL entry too large")

	errMagic    = errors.New("bad magic")
	errVersion  = errors.New("unknown version")
	errChecksum = errors.New("checksum mismatch")
	errPlace    = errors.New("batch belongs to a different position")
	errRecord   = errors.New("malformed record")
)

// CorruptionError names the place of damage that is not a torn tail.
type CorruptionError struct {
	Path   string
	Offset int64 // 0 if the error concerns the whole file, such as one that is missing or misplaced
	Err    error
}

func (e *CorruptionError) Error() string {
	if e.Offset == 0 {
		return fmt.Sprintf("%s: %v", e.Path, e.Err)
	}
	return fmt.Sprintf("%s: corrupt at byte %d: %v", e.Path, e.Offset, e.Err)
}

// Unwrap returns the cause.
func (e *CorruptionError) Unwrap() error { return e.Err }
