package changes

import (
	"math"
	"slices"
)

const (
	// segments is the number of parts of the baseline whose extremes are compared.
	segments = 4
	// minBaselineSteps is the number of steps with a value from which a series has its own usual range.
	minBaselineSteps = segments
	// seriesTolerance is the relative change of a constant series that scores 0.5.
	seriesTolerance = 0.2
	// zeroResolution applies to a continuous series that has always been 0, and therefore has no scale.
	zeroResolution = 0.1
	// minShiftSteps is the number of steps from which their average is comparable with that of a segment.
	minShiftSteps = 8
	// shiftCaution accounts for the small number of segments.
	shiftCaution = 1.5
	// averageNoise is the variation of an average, relative to the range of its values.
	averageNoise = 0.125
	// similarityExponent is high, because changes with different causes often overlap in time.
	similarityExponent = 6
	// maxRareScore limits the score that events get for being the first since the start of the baseline. A surge scores more.
	maxRareScore = 0.75
	// rareResolution is the number of such events that score half of maxRareScore.
	rareResolution = 1.5
	// minScore is the score from which a series has changed.
	minScore = 0.2
)

// assessment is the comparison of a signal with its own baseline.
type assessment struct {
	first, last int  // steps with a value; first is -1 if there are none
	isPermanent bool // all steps have a value
	// isEstablished reports whether the baseline is long enough. Otherwise, usual and the scores are zero.
	isEstablished bool
	usual         usualRange
	scores        pattern
	score         float64 // of the whole selected range
	ramp          ramp    // only of gauges; it has its own score
}

// assess sets the assessment from the values.
func (s *signal) assess(g *grid) {
	if v := s.values[0]; !slices.ContainsFunc(s.values[:g.size()], func(other float64) bool { return other != v }) {
		usual := usualRange{low: v, level: v, high: v, lowAverage: v, highAverage: v, caution: 1}
		s.assessment = assessment{last: g.size() - 1, isPermanent: true, isEstablished: true, usual: usual}
		return
	}
	s.assessment = assessment{first: -1, isPermanent: true}
	for i, v := range s.values[:g.size()] {
		if math.IsNaN(v) {
			s.isPermanent = false
			continue
		}
		if s.first < 0 {
			s.first = i
		}
		s.last = i
	}
	s.usual, s.isEstablished = usualRangeOf(&s.values)
	if s.isEstablished {
		s.scores = s.usual.compare(g.selection(&s.values), s.resolution, seriesTolerance)
		s.usual.addShift(&s.scores, g.selection(&s.values), s.resolution)
		events := s.rareEvents(g)
		s.score = max(s.scores.score(g.selected), maxRareScore*events/(events+s.usual.caution*rareResolution))
	}
	if s.isEstablished && s.measure == measureValue {
		s.ramp = s.findRamp(g)
	}
}

// rareEvents returns the number of events in the selected range if there were none in the baseline, and otherwise 0.
func (s *signal) rareEvents(g *grid) float64 {
	switch {
	case !s.countsEvents:
		return 0
	case s.measure == measureValue:
		_, high := bounds(g.selection(&s.values))
		return max(0, high-s.usual.level)
	case s.usual.level == 0:
		rate, n := mean(g.selection(&s.values))
		return max(0, rate*float64(n)*float64(g.step)/1000)
	default:
		return 0
	}
}

// usualRange describes the values of a baseline.
type usualRange struct {
	low, level, high float64
	// lowAverage and highAverage bound the averages of the segments.
	lowAverage, highAverage float64
	// caution divides each distance from the range. It is greater than 1 if the evidence is weak.
	caution float64
}

// usualRangeOf returns the usual range of a signal, or false if its baseline is too short.
func usualRangeOf(values *steps) (_ usualRange, ok bool) {
	known := make([]float64, 0, baselineSteps)
	for _, v := range values[:baselineSteps] {
		if !math.IsNaN(v) {
			known = append(known, v)
		}
	}
	n := len(known)
	if n < minBaselineSteps {
		return usualRange{}, false
	}
	var highs, lows extreme // lows are negated
	var averages [segments]float64
	for i := range segments {
		segment := known[i*n/segments : (i+1)*n/segments]
		low, high := bounds(segment)
		highs.add(high)
		lows.add(-low)
		averages[i], _ = mean(segment)
	}
	level, _ := mean(known)
	u := usualRange{low: min(level, -lows.value()), level: level, high: max(level, highs.value())}
	u.caution = math.Sqrt(baselineSteps / float64(n))

	// A trend is expected to continue until the end of the selected range, which is within two full segments.
	drift := trendOf(averages) * 2 * baselineSteps / float64(n)
	u.high += max(0, drift)
	u.low += min(0, drift)
	// So few averages can be similar by chance, so their range is at least that which the noise suggests.
	noise := (highs.value() + lows.value()) * averageNoise
	lowAverage, highAverage := bounds(averages[:])
	u.highAverage = max(highAverage, level+noise) + max(0, drift)
	u.lowAverage = min(lowAverage, level-noise) + min(0, drift)
	return u, true
}

// trendOf returns the smallest change between consecutive levels if all have the same direction, and otherwise 0.
func trendOf(levels [segments]float64) float64 {
	rise, fall := math.Inf(1), math.Inf(1)
	for i := 1; i < segments; i++ {
		rise = min(rise, levels[i]-levels[i-1])
		fall = min(fall, levels[i-1]-levels[i])
	}
	return max(0, rise) - max(0, fall)
}

// bounds returns the minimum and the maximum of the values that are not NaN. If there are none, low is greater than high.
func bounds(values []float64) (low, high float64) {
	low, high = math.Inf(1), math.Inf(-1)
	for _, v := range values {
		if v < low {
			low = v
		}
		if v > high {
			high = v
		}
	}
	return low, high
}

// extreme is the average of the two greatest numbers that were added. An event that has happened twice is therefore
// usual, whereas one earlier occurrence only lowers the score of the next.
type extreme struct {
	first, second float64
	n             int
}

func (e *extreme) add(v float64) {
	switch {
	case e.n == 0:
		e.first = v
		e.second = v
	case v > e.first:
		e.second = e.first
		e.first = v
	case e.n == 1 || v > e.second:
		e.second = v
	}
	e.n++
}

func (e *extreme) value() float64 { return (e.first + e.second) / 2 }

// pattern has the score of each step of the selected range, from 0 to 1.
type pattern [maxSelectedSteps]float64

// compare scores values by their distance from the usual range. A distance scores 0.5 if it equals the sum of the
// usual variation, the resolution, and the fraction tolerance of the value.
func (u usualRange) compare(values []float64, resolution, tolerance float64) (p pattern) {
	if resolution == 0 && u.low == 0 && u.high == 0 {
		resolution = zeroResolution
	}
	for i, v := range values {
		var distance, variation float64
		switch {
		case v > u.high:
			distance = v - u.high
			variation = u.high - u.level
		case v < u.low:
			distance = u.low - v
			variation = u.level - u.low
		default:
			continue
		}
		// With the smaller magnitude, halving scores like doubling.
		magnitude := min(math.Abs(v), math.Abs(u.level))
		p[i] = distance / (distance + u.caution*(variation+resolution+tolerance*magnitude))
	}
	return p
}

// addShift raises the scores of the steps that shift the average beyond those of the segments. That detects a change in
// a noisy or periodic series whose individual values are all usual, such as a periodic job that stops.
func (u usualRange) addShift(scores *pattern, values []float64, resolution float64) {
	average, n := mean(values)
	if n < minShiftSteps {
		return
	}
	averages := usualRange{low: u.lowAverage, level: u.level, high: u.highAverage, caution: shiftCaution * u.caution}
	shift := averages.compare([]float64{average}, resolution, seriesTolerance)[0]
	for i, v := range values {
		if min(v, average) > averages.high || max(v, average) < averages.low {
			scores[i] = max(scores[i], shift)
		}
	}
}

// score returns the root mean square of the first n steps. A lasting change scores higher than a spike.
func (p *pattern) score(n int) float64 { return math.Sqrt(p.dot(p) / float64(n)) }

// lastingScore is like score, but ignores the highest quarter of the steps.
func (p *pattern) lastingScore(n int) float64 {
	sorted := *p
	slices.Sort(sorted[:n])
	kept := n - n/4
	clear(sorted[kept:])
	return sorted.score(kept)
}

// similarity is 1 for changes at the same times, and 0 for changes that have no step in common.
func (p *pattern) similarity(other *pattern) float64 {
	cosine := p.dot(other) / math.Sqrt(p.dot(p)*other.dot(other))
	return math.Pow(cosine, similarityExponent)
}

func (p *pattern) dot(other *pattern) (sum float64) {
	for i, v := range p {
		sum += v * other[i]
	}
	return sum
}
