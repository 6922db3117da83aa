package interleaving

import (
	"math"
	"slices"
)

// The numbers of rounds that are evidence of a second sender. TestOneSenderIsNeverDetected shows that they suffice.
const (
	minUnevenRounds = 4
	minRisingRounds = 8
)

// A round has two consecutive samples that are each the highest so far, and the lower samples between them.
type round []Sample

func (r round) duration() int64 { return r[len(r)-1].T - r[0].T }

func (r round) lower() []Sample { return r[1 : len(r)-1] }

// unevenness returns the difference between the longest and the shortest distance of consecutive samples.
func (r round) unevenness() int64 {
	shortest, longest := int64(math.MaxInt64), int64(0)
	for i := 1; i < len(r); i++ {
		gap := r[i].T - r[i-1].T
		shortest = min(shortest, gap)
		longest = max(longest, gap)
	}
	return longest - shortest
}

// twoSchedules returns the interval of the highest values of a counter, if another sender writes between them.
func twoSchedules(samples []Sample, targetIsShared bool) (interval int64, found bool) {
	rounds, jitter := regularRounds(samples)
	if len(rounds) == 0 {
		return 0, false
	}

	last := rounds[len(rounds)-1]
	interval = last.duration()
	hasStopped := samples[len(samples)-1].T-last[len(last)-1].T > holdFor(interval)
	if hasStopped {
		return 0, false
	}

	if risesInTwoRanges(rounds) {
		return interval, true
	}

	// A periodic job can report its progress at fixed offsets, but it starts from the same value in each run.
	if !targetIsShared {
		rounds = risingRounds(rounds)
	}
	return interval, hasOffsetSchedule(rounds, jitter, interval)
}

// risingRounds returns the latest rounds in which the lower values never fall, or nil unless both senders' values have risen.
func risingRounds(rounds []round) []round {
	var rising []round // the latest is first
	for _, r := range slices.Backward(rounds) {
		if len(r.lower()) == 0 {
			continue
		}
		if len(rising) > 0 && r[1].V > rising[len(rising)-1][1].V {
			break
		}
		rising = append(rising, r)
	}
	if len(rising) == 0 {
		return nil
	}

	first, last := rising[len(rising)-1], rising[0]
	if first[0].V == last[0].V || first[1].V == last[1].V {
		return nil
	}
	return rising
}

// hasOffsetSchedule reports whether enough rounds are unevenly divided at the same offset from their start.
func hasOffsetSchedule(rounds []round, jitter, interval int64) bool {
	// The distances of one sender's samples differ too, because of its jitter and the resolution of its timer.
	resolution := interval / 50
	var offsets []int64
	for _, r := range rounds {
		if r.unevenness() > 4*jitter+resolution {
			offsets = append(offsets, r[1].T-r[0].T)
		}
	}

	// A sender without a schedule has uneven distances, but they do not repeat.
	slices.Sort(offsets)
	for i := minUnevenRounds; i <= len(offsets); i++ {
		if offsets[i-1]-offsets[i-minUnevenRounds] <= resolution {
			return true
		}
	}
	return false
}

// regularRounds returns the latest rounds whose durations are within 5% of the last one, and the largest deviation.
func regularRounds(samples []Sample) (rounds []round, jitter int64) {
	highest := 0
	for i := 1; i < len(samples); i++ {
		if samples[i].V >= samples[highest].V {
			rounds = append(rounds, samples[highest:i+1])
			highest = i
		}
	}
	if len(rounds) == 0 {
		return nil, 0
	}

	interval := rounds[len(rounds)-1].duration()
	for i, r := range slices.Backward(rounds) {
		deviation := max(r.duration()-interval, interval-r.duration())
		if deviation > interval/20 {
			return rounds[i+1:], jitter
		}
		jitter = max(jitter, deviation)
	}
	return rounds, jitter
}

// risesInTwoRanges reports whether the high and the low values both rise in each of the last rounds, and never meet.
func risesInTwoRanges(rounds []round) bool {
	if len(rounds) < minRisingRounds {
		return false
	}

	rounds = rounds[len(rounds)-minRisingRounds:]
	low := math.Inf(-1)
	for _, r := range rounds {
		if len(r.lower()) == 0 || r.lower()[0].V <= low || r[len(r)-1].V == r[0].V {
			return false
		}
		low = r.lower()[0].V
	}
	return low < rounds[0][0].V
}
