package interleaving

import (
	"cmp"
	"slices"
)

// Sample is a float, or a native histogram with its count as the value. Times are in milliseconds.
type Sample struct {
	T     int64
	Start int64 // 0 if the sender has declared none
	V     float64
}

// Series is the input of Detect.
type Series struct {
	// Samples are the recent samples in time order. They include no delta and no stale marker.
	Samples []Sample
	// Counter reports that the values of one sender decrease only when it restarts.
	Counter bool
	// TargetIsShared reports that another series of the same target is known to have several senders. The two schedules are
	// then evidence even if their values do not rise.
	TargetIsShared bool
}

// Sharing describes a series that several senders write to.
type Sharing struct {
	// ByStart reports that the senders differ in their start timestamps. Otherwise, they differ in their values.
	ByStart bool
	// Hold is how long a sender keeps the series after its last sample, in milliseconds.
	Hold int64
}

// minSamples is the smallest number of samples that can be evidence.
const minSamples = 5

// Detect reports whether several senders have written the latest samples of a series.
func Detect(s Series) (_ Sharing, shared bool) {
	if interval, found := returningStart(s.Samples); found {
		return Sharing{ByStart: true, Hold: holdFor(interval)}, true
	}
	if !s.Counter {
		return Sharing{}, false
	}

	// The high values before a restart hide the pattern, so look at ever shorter periods.
	for samples := s.Samples; len(samples) >= minSamples; samples = samples[len(samples)/2:] {
		if interval, found := twoSchedules(samples, s.TargetIsShared); found {
			return Sharing{Hold: holdFor(interval)}, true
		}
	}
	return Sharing{}, false
}

// holdFor returns the Hold of a sender with an interval. It lets the sender miss one sample, and be late with the next.
func holdFor(interval int64) int64 { return interval * 5 / 2 }

// Rejects reports whether a new sample is from another sender than the one that keeps the series. stored must be in time
// order, and cover at least Hold before the sample.
func (s Sharing) Rejects(stored []Sample, x Sample) bool {
	end, exists := slices.BinarySearchFunc(stored, x.T, func(y Sample, t int64) int { return cmp.Compare(y.T, t) })
	isRetry := exists && stored[end] == x
	isCorrection := exists && end < len(stored)-1
	if isRetry || isCorrection {
		return false
	}
	if exists {
		end++
	}

	for _, y := range slices.Backward(stored[:end]) {
		if y.T < x.T-s.Hold {
			break
		}
		if s.ByStart && y.Start != 0 && y.Start < x.Start || !s.ByStart && y.V > x.V {
			return true
		}
	}
	return false
}

// HasEnded reports whether the sender with the highest values has stopped before a new sample at t. The evidence is then
// outdated, or it was a coincidence, which must not cause rejections forever.
func (s Sharing) HasEnded(stored []Sample, t int64) bool {
	return !s.ByStart && (len(stored) == 0 || stored[len(stored)-1].T < t-s.Hold)
}

// returningStart returns the interval of an active sender whose start timestamp has returned twice after another one.
// One return is normal in a redeployment, when the old process exports its final values.
func returningStart(samples []Sample) (interval int64, found bool) {
	type sender struct {
		last    Sample
		gap     int64 // before the last sample
		returns int
	}
	senders := map[int64]sender{}
	var previous Sample
	for _, x := range samples {
		if x.Start == 0 {
			continue
		}

		s, known := senders[x.Start]
		if known && isOtherProcess(previous, x) {
			s.returns++
		}
		if known {
			s.gap = x.T - s.last.T
		}
		s.last = x
		senders[x.Start] = s
		previous = x
	}

	for _, s := range senders {
		if s.returns >= 2 && previous.T-s.last.T <= holdFor(s.gap) {
			interval = max(interval, s.gap)
		}
	}
	return interval, interval > 0
}

// isOtherProcess reports whether two consecutive samples have the start timestamps of different processes. A start that is
// computed from the uptime varies slightly, so close starts count only if the samples are about as close.
func isOtherProcess(previous, x Sample) bool {
	const startJitter, exportJitter = 1000, 100
	distance := max(x.Start-previous.Start, previous.Start-x.Start)
	return distance > startJitter || distance > 0 && x.T-previous.T <= distance+exportJitter
}
