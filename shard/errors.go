package shard

import (
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

var (
	// ErrBadPayload: a log entry is not a payload that this version understands.
	ErrBadPayload = errors.New("invalid log entry")
	// ErrManifest: the manifest is damaged or does not fit the log or the files.
	ErrManifest = errors.New("invalid manifest")
	// ErrNoSpace: work was postponed for lack of disk space. The shard is unchanged and usable.
	// It wraps model.ErrUnavailable.
	ErrNoSpace error = noSpaceError{}
	// ErrSealed: deleted samples remain in the object store until their window has been sealed again.
	// It wraps model.ErrUnavailable.
	ErrSealed = fmt.Errorf("%w: deleted samples are still being removed from the object store", model.ErrUnavailable)
	// ErrTailOverflow means that the buffer of a Tail lacks samples. Tail.Restart reports their time ranges.
	ErrTailOverflow = errors.New("the buffer of new samples has overflowed")
	// ErrTailReplaced means that the replica was split, replaced or removed after the Tail was opened.
	ErrTailReplaced = errors.New("the replica was split, replaced or removed")
	// errDropped: a sample is from before the retention cut.
	errDropped = fmt.Errorf("%w: its timestamp is before the retention cutoff; see the retention, retention-rules and retention-bytes settings", model.ErrTooOld)
)

// noSpaceError wraps model.ErrUnavailable without its message, which is about replicas.
type noSpaceError struct{}

func (noSpaceError) Error() string { return "not enough disk space" }
func (noSpaceError) Unwrap() error { return model.ErrUnavailable }
