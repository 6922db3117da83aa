package samplediff

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// defaultWindowBytes is the default memory limit for the window of one server.
const defaultWindowBytes = 256 << 20

// windowLengths are the possible lengths of a window. Each divides the previous one, and windows are aligned, so that
// the longer ones contain whole downsampling intervals.
var windowLengths = [...]time.Duration{6 * time.Hour, 2 * time.Hour, 30 * time.Minute, 10 * time.Minute, 2 * time.Minute, time.Minute}

// walk divides ranges into windows and calls visit for each, oldest first. visit returns the memory of the window. If it
// fails with errTooLarge, it is called again with a shorter window. The shortest windows have no limit.
func walk(ranges []model.TimeRange, maxBytes int, visit func(r model.TimeRange, maxBytes int) (bytes int, err error)) error {
	level := 0
	for _, rest := range ranges {
		for rest.MinT <= rest.MaxT {
			length := windowLengths[level].Milliseconds()
			start := rest.MinT - (rest.MinT%length+length)%length
			r := model.TimeRange{MinT: rest.MinT, MaxT: min(rest.MaxT, start+length-1)}
			limit := maxBytes
			if level == len(windowLengths)-1 {
				limit = math.MaxInt
			}
			bytes, err := visit(r, limit)
			if errors.Is(err, errTooLarge) {
				level++
				continue
			}
			if err != nil {
				return fmt.Errorf("between %s: %w", model.Span(r.MinT, r.MaxT), err)
			}
			rest.MinT = r.MaxT + 1
			if level > 0 && bytes < maxBytes/8 { // The next length is at most 5 times as long.
				level--
			}
		}
	}
	return nil
}
