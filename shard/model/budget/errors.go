package budget

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
)

// Other nodes recognize these messages, so they must stay the same across versions.
const (
	noMemoryText   = "other reads are using the memory for queries; retry later"
	evictedText    = "the read was canceled to free memory for other reads; retry later"
	tooLargeRemedy = "select fewer series, shorten the time range, increase the step"
)

var (
	errNoMemory error = memoryError{fmt.Errorf("%w: %s", model.ErrOverloaded, noMemoryText)}
	errEvicted  error = memoryError{fmt.Errorf("%w: %s", model.ErrOverloaded, evictedText)}
)

// ErrPostponed means that a job was not started, because the process has repeatedly died while it was running.
// It matches model.ErrUnavailable.
var ErrPostponed error = postponedError{}

// postponedError omits the text of model.ErrUnavailable, which describes a lost quorum.
type postponedError struct{}

func (postponedError) Error() string {
	return "the job is postponed because the server crashed repeatedly while it was running"
}

// Unwrap returns the kind of the error.
func (postponedError) Unwrap() error { return model.ErrUnavailable }

// memoryError is the type of all errors for lack of memory.
type memoryError struct{ error }

// Unwrap returns the cause.
func (e memoryError) Unwrap() error { return e.error }

// Exhausted reports whether a read has failed for lack of memory, on this node or another. Repeating its
// work in another way would only use more.
func Exhausted(err error) bool {
	if _, ok := errors.AsType[memoryError](err); ok {
		return true
	}
	// The protocol between nodes carries only the kind and the text of an error.
	return (errors.Is(err, model.ErrLimit) || errors.Is(err, model.ErrOverloaded)) &&
		slices.ContainsFunc([]string{noMemoryText, evictedText, tooLargeRemedy}, func(text string) bool { return strings.Contains(err.Error(), text) })
}
