package backfill

import (
	"fmt"
	"math"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// largeChange is the relative difference above which a dry run reports a change. The manual, the CLI and the web UI state it.
const largeChange = 0.1

// change is the replacement of one float result.
type change struct {
	key           string // of the series
	t             int64  // milliseconds
	before, after float64
	size          float64 // relative to the larger of the absolute values
}

func (c change) String() string {
	return fmt.Sprintf("%.300s at %s, from %.6g to %.6g", model.KeyLabels([]byte(c.key)), formatTime(time.UnixMilli(c.t)), c.before, c.after)
}

// largeChanges summarizes the results that change by more than largeChange. They can reveal that some input samples
// were deleted, which no probe detects.
type largeChanges struct {
	count   int64
	largest change
}

// observe records the replacement of a result by a different one.
func (all *largeChanges) observe(key string, t int64, before, after float64) {
	size := math.Abs(after-before) / max(math.Abs(before), math.Abs(after))
	if math.IsNaN(size) { // One of the values is not finite.
		size = math.Inf(1)
	}
	if size > largeChange {
		all.add(largeChanges{count: 1, largest: change{key: key, t: t, before: before, after: after, size: size}})
	}
}

func (all *largeChanges) add(other largeChanges) {
	all.count += other.count
	if other.largest.size > all.largest.size {
		all.largest = other.largest
	}
}
