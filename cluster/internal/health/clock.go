package health

import (
	"fmt"
	"slices"
	"time"
)

// ClockTolerance is the maximum offset from the median at which a clock counts as correct. It is well above the
// error of the measurement, which is half the round-trip time.
const ClockTolerance = 2 * time.Second

// clockRecovery is the offset below which a wrong clock counts as correct again. A drifting clock stays near the
// tolerance for a long time, and would otherwise alternate between both states.
const clockRecovery = ClockTolerance / 2

// median is the middle of the clocks of all nodes, each given as its offset from the local clock. With an odd number
// of clocks, low and high are equal.
type median struct{ low, high time.Duration }

// medianOf requires at least one offset. It sorts the slice.
func medianOf(offsets []time.Duration) median {
	slices.Sort(offsets)
	return median{offsets[(len(offsets)-1)/2], offsets[len(offsets)/2]}
}

// deviation returns how far a clock is ahead of the median. It is 0 between low and high.
func (m median) deviation(offset time.Duration) time.Duration {
	return offset - min(max(offset, m.low), m.high)
}

// describe returns the detail of a clock's problem, or "" if the clock is correct. If half of the clocks disagree
// with the other half, it is unknown which are correct, and all have a problem. known is the node's Report.WrongClock.
func (m median) describe(offset time.Duration, known bool) string {
	deviation := m.deviation(offset)
	switch {
	case deviation > ClockTolerance, known && deviation > 0:
		return fmt.Sprintf("has a clock that is %s ahead of the cluster's median", deviation.Round(time.Second))
	case deviation < -ClockTolerance, known && deviation < 0:
		return fmt.Sprintf("has a clock that is %s behind the cluster's median", -deviation.Round(time.Second))
	case m.high-m.low > ClockTolerance:
		return fmt.Sprintf("has a clock that differs by %s from those of half of the reachable nodes", (m.high - m.low).Round(time.Second))
	}
	return ""
}
