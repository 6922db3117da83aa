package deltas

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/util/annotations"
)

// The reasons for warnings. Each follows the name of a metric.
var (
	errAmbiguous = errors.New("was read as a cumulative counter, but it may have deltas; " +
		"for deltas, the result is too low or missing: use sum_over_time instead")
	errProrated = errors.New("has a sample that covers much more time than the range, so the result is only its mean rate; " +
		"use a longer range, or a separate metric name if the series is cumulative")
	errCountedInFull = errors.New("has a delta that covers more time than the range, and was counted in full; " +
		"unless its sender was idle, the result is too high: use a range of at least the export interval")
	errMovingStart = errors.New("is cumulative, but consecutive samples have new start timestamps, so each was counted from 0; " +
		"unless it has restarted each time, the result is too high: make the sender keep the start timestamp or omit it")
	errSubquery = errors.New("has deltas, which a subquery passes to rate, irate or increase as if they were a cumulative counter; " +
		"apply the function directly to the selector, as in sum(rate(x[5m]))")
)

// Warning returns the annotation for a result of Window.TooLong.
func Warning(metric string, reason error) error {
	return fmt.Errorf("%w: metric %q %w", annotations.PromQLWarning, metric, reason)
}

// AmbiguousWarning returns the annotation for an Ambiguous window.
func AmbiguousWarning(metric string) error { return Warning(metric, errAmbiguous) }

// MovingStartWarning returns the annotation for a window for which HasMovingStart is true.
func MovingStartWarning(metric string) error { return Warning(metric, errMovingStart) }

// SubqueryWarning returns the annotation for the rate of a subquery that returns deltas.
func SubqueryWarning(metric string) error { return Warning(metric, errSubquery) }

// IsWarning reports whether an annotation, which may be from another node, is a warning of this package.
func IsWarning(text string) bool {
	reasons := []error{errAmbiguous, errProrated, errCountedInFull, errMovingStart, errSubquery}
	return slices.ContainsFunc(reasons, func(reason error) bool { return strings.HasSuffix(text, reason.Error()) })
}
