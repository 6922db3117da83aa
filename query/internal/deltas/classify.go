package deltas

import (
	"sort"

	"github.com/strandline-db/strandline/shard/model/temporality"
)

// Kind specifies how rate, irate and increase must read the samples in a window.
type Kind uint8

const (
	// Cumulative samples are read as Prometheus reads them with use-start-timestamps.
	Cumulative Kind = iota
	// Deltas are added up.
	Deltas
	// Ambiguous samples may be deltas, but neither their start timestamps nor the metadata prove it.
	// They are read as cumulative, with a warning.
	Ambiguous
	// Changed windows have deltas, and other samples with a different recorded temporality. See Terms.
	Changed
)

// Series classifies the windows of one series of floats. Its memory is reused by Reset.
type Series struct {
	t, stored []int64
	runs      []run
	plain     []int64 // see plainStarts; empty until it is needed

	unrecorded, unspecified inference // each is valid only if the series has such a run
	isDelta                 []bool    // see DeltasIn
}

// run is a sequence of samples with the same recorded temporality.
type run struct {
	recorded temporality.Kind
	end      int32 // the index after its last sample
}

// Reset prepares s for the samples of a series, which has no stale markers. It returns false if
// all windows are Cumulative, and no other method must then be called.
func (s *Series) Reset(t, st []int64, declared Declaration) bool {
	s.t = t
	s.stored = st
	s.plain = s.plain[:0]
	present := s.findRuns()
	mayHaveDeltas := present[temporality.Delta]
	if present[temporality.Unrecorded] {
		s.unrecorded.reset(t, s.plainStarts(), declared)
		mayHaveDeltas = mayHaveDeltas || !s.unrecorded.cumulative
	}
	if present[temporality.Unspecified] {
		s.unspecified.reset(t, s.plainStarts(), Undeclared)
		mayHaveDeltas = mayHaveDeltas || !s.unspecified.cumulative
	}
	return mayHaveDeltas
}

// findRuns fills s.runs, and returns which temporalities occur.
func (s *Series) findRuns() (present [temporality.Unspecified + 1]bool) {
	s.runs = s.runs[:0]
	for i := 0; i < len(s.stored); {
		recorded := temporality.Of(s.stored[i])
		for i < len(s.stored) && temporality.Of(s.stored[i]) == recorded {
			i++
		}
		s.runs = append(s.runs, run{recorded, int32(i)})
		present[recorded] = true
	}
	return present
}

// plainStarts returns the plain start timestamps of the series. They are valid until Reset.
func (s *Series) plainStarts() []int64 {
	if len(s.runs) == 1 && s.runs[0].recorded == temporality.Unrecorded {
		return s.stored
	}
	if len(s.plain) == 0 {
		s.plain = temporality.AppendStarts(s.plain, s.stored)
	}
	return s.plain
}

// AllDeltas reports whether every window is Deltas.
func (s *Series) AllDeltas() bool {
	if len(s.runs) > 1 {
		return false
	}
	recorded := s.runs[0].recorded
	return recorded == temporality.Delta || recorded == temporality.Unrecorded && s.unrecorded.allDeltas()
}

// Kind classifies the window of the samples from index lo to before hi, which must not be empty.
func (s *Series) Kind(lo, hi int32) Kind {
	if first := s.runsFrom(lo)[0]; hi <= first.end {
		return s.kindOf(first.recorded, lo, hi)
	}
	var hasDeltas, hasOthers bool
	s.eachRun(lo, hi, func(kind Kind, _ int32) {
		hasDeltas = hasDeltas || kind == Deltas
		hasOthers = hasOthers || kind != Deltas
	})
	switch {
	case !hasDeltas:
		return Cumulative
	case !hasOthers:
		return Deltas
	}
	return Changed
}

// DeltasIn returns a function that reports whether a sample of a Changed window is a delta. It counts the samples
// from lo, and is valid until the next call. ambiguous means that some of the others may be deltas too.
func (s *Series) DeltasIn(lo, hi int32) (isDelta func(i int) bool, ambiguous bool) {
	s.isDelta = s.isDelta[:0]
	s.eachRun(lo, hi, func(kind Kind, samples int32) {
		ambiguous = ambiguous || kind == Ambiguous
		for range samples {
			s.isDelta = append(s.isDelta, kind == Deltas)
		}
	})
	return func(i int) bool { return s.isDelta[i] }, ambiguous
}

// runsFrom returns the runs from the one that has a sample.
func (s *Series) runsFrom(sample int32) []run {
	return s.runs[sort.Search(len(s.runs), func(i int) bool { return s.runs[i].end > sample }):]
}

// eachRun classifies the part of each run that is in a window.
func (s *Series) eachRun(lo, hi int32, fn func(kind Kind, samples int32)) {
	from := lo
	for _, r := range s.runsFrom(lo) {
		to := min(r.end, hi)
		kind := s.kindOf(r.recorded, from, to)
		// The few deltas before an upgrade are recognized together with those that continue them.
		if kind == Ambiguous && s.kindOf(r.recorded, lo, hi) == Deltas && s.t[from]-s.plainStarts()[from] <= maxFirstInterval {
			kind = Deltas
		}
		fn(kind, to-from)
		if to == hi {
			return
		}
		from = to
	}
}

// kindOf classifies samples as if they all had one recorded temporality.
func (s *Series) kindOf(recorded temporality.Kind, lo, hi int32) Kind {
	switch recorded {
	case temporality.Delta:
		return Deltas
	case temporality.Unrecorded:
		return s.unrecorded.kind(lo, hi)
	case temporality.Unspecified:
		return s.unspecified.kind(lo, hi)
	}
	return Cumulative
}

// KindOfHistograms classifies a window of native histograms as Cumulative, Deltas or Changed. Deltas have the gauge
// hint. Unless they are recorded as deltas, each must also have a valid start that differs from the previous one.
func KindOfHistograms(t, st []int64, isGauge func(i int) bool) Kind {
	var hasCounters, hasRecordedDeltas bool
	previous := int64(0)
	for i, stored := range st {
		start := temporality.Start(stored)
		switch recorded := temporality.Of(stored); {
		case !isGauge(i):
			hasCounters = true
		case recorded == temporality.Delta:
			hasRecordedDeltas = true
		case recorded == temporality.Cumulative || start == 0 || start > t[i] || start == previous:
			return Cumulative
		}
		previous = start
	}
	switch {
	case !hasCounters:
		return Deltas
	case hasRecordedDeltas:
		return Changed
	}
	return Cumulative
}
