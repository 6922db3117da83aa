package deltas

import "slices"

// IsReset reports whether the start timestamp of a sample marks a counter reset since the previous
// sample, as Prometheus defines it for use-start-timestamps.
func IsReset(prevStart, prevT, start, t int64) bool {
	if start == 0 || start == prevStart || start >= t || start < prevT {
		return false
	}
	// A counter with an unknown start continues from a first sample that starts at its own timestamp.
	return start > prevT || prevStart != 0 && prevStart < prevT
}

// Overlaps reports whether a sample has a new start timestamp that is before the previous sample. Unlike in Prometheus,
// that requires the previous sample to have one. Otherwise, every running counter would cause a warning when its
// sender begins to declare start timestamps.
func Overlaps(prevStart, prevT, start int64) bool {
	return prevStart != 0 && start != 0 && start != prevStart && start < prevT
}

// haveOwnStarts reports whether each sample has a valid start timestamp that differs from the previous one.
func haveOwnStarts(t, st []int64) bool {
	previous := int64(0)
	for i, start := range st {
		if start == 0 || start > t[i] || start == previous {
			return false
		}
		previous = start
	}
	return true
}

// maxFirstInterval is the longest time that the first of several unchained deltas can cover if their metric
// may also have cumulative series. A sample that covers more may be that of a counter which then restarted.
const maxFirstInterval = 10 * 60 * 1000

// inference classifies the windows of floats whose temporality is not recorded, as DESIGN.md describes.
// Its start timestamps are plain times.
type inference struct {
	declared   Declaration
	t, st      []int64
	cumulative bool       // all windows are Cumulative
	uniform    bool       // all windows with enough samples are Deltas, and totals is not used
	totals     []evidence // of the samples before each index
}

// evidence counts samples by their relation to the samples before them.
type evidence struct {
	invalid     int32 // it has no start timestamp, or one after its timestamp
	shared      int32 // it has the start timestamp of the previous sample
	chained     int32 // it is a reset, and starts exactly at the previous sample
	secondReset int32 // it and the previous sample are resets
}

// reset prepares s for at least one sample.
func (s *inference) reset(t, st []int64, declared Declaration) {
	s.declared = declared
	s.t = t
	s.st = st
	constant := slices.Equal(st[1:], st[:len(st)-1])
	s.cumulative = declared == DeclaredCumulative || constant && (st[0] == 0 || !declared.MayHaveDeltas())
	if s.cumulative {
		return
	}
	contiguous := st[0] != 0 && st[0] < t[0] && slices.Equal(st[1:], t[:len(t)-1]) && !slices.Contains(st, 0)
	s.uniform = contiguous || declared.onlyDeltas() && haveOwnStarts(t, st)
	if s.uniform {
		return
	}
	total := s.count(t, st)
	s.cumulative = !declared.MayHaveDeltas() && total.chained == 0
}

// count fills s.totals and returns the last one.
func (s *inference) count(t, st []int64) evidence {
	var total evidence
	wasReset := false
	// Releases stored deltas without a duration, which start at the same time as their successor.
	allowsEmpty := s.declared.onlyDeltas() || s.declared == Unrecorded
	s.totals = append(s.totals[:0], total)
	for i, start := range st {
		reset := i > 0 && IsReset(st[i-1], t[i-1], start, t[i])
		chained := reset && start == t[i-1]
		total.invalid += one(start == 0 || start > t[i])
		total.shared += one(i > 0 && start == st[i-1] && (start != t[i-1] || !allowsEmpty))
		total.chained += one(chained)
		total.secondReset += one(reset && wasReset)
		s.totals = append(s.totals, total)
		wasReset = reset
	}
	return total
}

func one(condition bool) int32 {
	if condition {
		return 1
	}
	return 0
}

// allDeltas reports whether every window is Deltas.
func (s *inference) allDeltas() bool { return !s.cumulative && s.uniform && s.declared.onlyDeltas() }

// kind classifies the window of the samples from index lo to before hi, which must not be empty.
func (s *inference) kind(lo, hi int32) Kind {
	switch {
	case s.cumulative:
		return Cumulative
	case !s.uniform:
		return s.kindFromTotals(lo, hi)
	case hi-lo > 1 || s.declared.onlyDeltas():
		return Deltas
	case s.declared.MayHaveDeltas():
		return Ambiguous
	}
	return Cumulative
}

func (s *inference) kindFromTotals(lo, hi int32) Kind {
	// Relations to samples before the window do not count.
	first, end := &s.totals[lo], &s.totals[hi]
	second, third := &s.totals[lo+1], &s.totals[min(lo+2, hi)]
	validStarts := end.invalid == first.invalid
	ownStarts := validStarts && end.shared == second.shared
	consecutiveResets := end.secondReset > third.secondReset
	chainedDeltas := ownStarts && end.chained > second.chained

	switch d := s.declared; {
	case d.onlyDeltas():
		switch {
		case ownStarts:
			return Deltas
		case !validStarts && d&Unrecorded != 0, validStarts && !consecutiveResets:
			return Ambiguous
		}
	case chainedDeltas:
		return Deltas
	case d.MayHaveDeltas() && ownStarts && consecutiveResets && s.t[lo]-s.st[lo] <= maxFirstInterval:
		return Deltas
	case d.MayHaveDeltas() && ownStarts:
		return Ambiguous
	}
	return Cumulative
}
