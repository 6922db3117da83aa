package changes

import (
	"math"
	"slices"
	"strings"
)

// rampEnd is the way in which a steady rise or fall ends. Its values are part of the API.
type rampEnd string

const (
	endsAtLimit    rampEnd = "limit"    // the value reaches or is about to reach 0, or the maximum of a ratio
	endsInPlateau  rampEnd = "plateau"  // the value stops abruptly
	endsInReversal rampEnd = "reversal" // the value jumps back
	endsWithSeries rampEnd = "absence"  // the series ends
)

const (
	// minRampSteps is the length from which a rise or fall is a ramp. A shorter one has little effect on the usual range.
	minRampSteps = 12
	// rampMargin is the fraction of its height within which a value is at the base or at the top of a ramp.
	rampMargin = 0.1
	// peakMargin is the same for the first step of a plateau.
	peakMargin = 0.005
	// maxRampJump is the fraction of its height that a ramp can gain in one step.
	maxRampJump = 0.25
	// maxRampVariation is the fraction of its height by which the series can have moved in any other way.
	maxRampVariation = 0.5
	// minReversal is the fraction of its height that a ramp must lose to be reversed.
	minReversal = 0.5
	// The final slope of a ramp that reaches a limit or a plateau, relative to its average slope. A value that decays, and the
	// top of a wave, are flatter.
	minLimitSlope   = 0.5
	minPlateauSlope = 0.75
	// limitHorizon is the number of steps within which a limit must be reached to count.
	limitHorizon = 2 * maxSelectedSteps
	// minPlateauSteps is the minimum length of a plateau.
	minPlateauSteps = 4
	// absenceTolerance replaces seriesTolerance if the series ends, because pods are also replaced for other reasons.
	absenceTolerance = 0.5
	// minAbsenceGrowth is the height of such a ramp, relative to its base.
	minAbsenceGrowth = 0.5
	// clockTolerance is the relative error within which a slope is that of a clock.
	clockTolerance = 0.02
	// minLevelScore is the score from which the end of a ramp shows that a series is not a counter.
	minLevelScore = 0.5
)

// ramp is a steady rise or fall that ends in or near the selected range. A ramp is usual while it continues, but its end
// shows that it was using something up: a disk is full, or a process that leaked memory has restarted. Comparing with the
// usual range cannot detect that, because the range includes the ramp.
type ramp struct {
	end      rampEnd // empty if there is no such ramp
	from, to float64 // values
	last     int     // step
	score    float64
}

// ceilingOf returns the maximum that the name of a metric implies, or 0.
func ceilingOf(name string) float64 {
	switch {
	case strings.HasSuffix(name, "ratio"), strings.HasSuffix(name, "utilization"):
		return 1
	case strings.HasSuffix(name, "percent"), strings.HasSuffix(name, "percentage"):
		return 100
	default:
		return 0
	}
}

// findRamp returns the ramp of a gauge with the highest score.
func (s *signal) findRamp(g *grid) (best ramp) {
	for _, direction := range [...]float64{1, -1} {
		var c climb
		if !c.load(g, &s.values, direction) || !c.measure() || c.isClock(g) {
			continue
		}
		if r := c.ramp(g, s); r.score > best.score {
			best = r
		}
	}
	return best
}

// climb is a candidate for a ramp. Its values are negated if it falls, so that it always rises.
type climb struct {
	direction float64
	// The first n elements are the steps that have a value, and those values.
	steps  [maxSteps]int
	values steps
	n      int

	start, peak int     // indexes of values
	base, top   float64 // the lowest value before the peak, and the highest value
	// variation is the largest retreat during the climb, or the highest excursion before it.
	variation    float64
	longestPause int // steps without a new high
}

// load finds the start and the peak, and reports whether they are in the right place for a ramp.
func (c *climb) load(g *grid, values *steps, direction float64) bool {
	c.direction = direction
	candidates := 0 // A selected range often ends slightly too early.
	for i, v := range values[:min(g.size(), g.stepOf(g.now)+1)] {
		if math.IsNaN(v) {
			continue
		}
		c.steps[c.n] = i
		c.values[c.n] = direction * v
		c.n++
		if i < firstSelected+g.selected+briefSteps {
			candidates = c.n
		}
	}
	if candidates <= minRampSteps {
		return false
	}

	_, c.top = bounds(c.values[:candidates])
	highest := slices.Index(c.values[:candidates], c.top)
	c.base, _ = bounds(c.values[:highest+1])
	c.peak = slices.IndexFunc(c.values[:highest+1], func(v float64) bool { return v >= c.top-peakMargin*c.height() })
	for i, v := range c.values[:c.peak] {
		if v <= c.base+rampMargin*c.height() {
			c.start = i
		}
	}
	return c.steps[c.peak] >= baselineSteps && c.peak-c.start >= minRampSteps
}

func (c *climb) height() float64 { return c.top - c.base }

// slope returns the gain per step from an index to the peak.
func (c *climb) slope(from int) float64 {
	return (c.values[c.peak] - c.values[from]) / float64(c.steps[c.peak]-c.steps[from])
}

// finalSlope returns the slope of the last quarter.
func (c *climb) finalSlope() float64 { return c.slope(c.peak - (c.peak-c.start)/4) }

// measure sets the variation and the longest pause, and reports whether the climb is steady.
func (c *climb) measure() bool {
	_, earlier := bounds(c.values[:c.start])
	c.variation = max(0, earlier-c.values[c.start])

	high, pause := c.values[c.start], 0
	for _, v := range c.values[c.start+1 : c.peak+1] {
		if v-high > maxRampJump*c.height() {
			return false
		}
		pause++
		if v > high {
			high = v
			pause = 0
		}
		c.variation = max(c.variation, high-v)
		c.longestPause = max(c.longestPause, pause)
	}
	return c.variation <= maxRampVariation*c.height()
}

// isClock reports whether the values count seconds or milliseconds, like an uptime or the time until an expiry.
func (c *climb) isClock(g *grid) bool {
	perMillisecond := (c.values[c.peak-1] - c.values[c.start+1]) / float64(int64(c.steps[c.peak-1]-c.steps[c.start+1])*g.step)
	return math.Abs(perMillisecond*1000-1) <= clockTolerance || math.Abs(perMillisecond-1) <= clockTolerance
}

// ramp scores each way in which the climb ends, and returns the best.
func (c *climb) ramp(g *grid, s *signal) ramp {
	r := ramp{from: c.direction * c.base, to: c.direction * c.top, last: c.steps[c.peak]}
	magnitude := min(math.Abs(r.from), math.Abs(r.to))
	consider := func(end rampEnd, weight, tolerance float64) {
		score := weight * (c.height() - c.variation) / (c.height() + s.resolution + tolerance*magnitude)
		if score > r.score {
			r.end = end
			r.score = score
		}
	}

	relativeSlope := c.finalSlope() / c.slope(c.start)
	if relativeSlope >= minLimitSlope {
		consider(endsAtLimit, c.closenessToLimit(s.ceiling), 0) // A resource that runs out matters, however little was left.
	}
	switch {
	case c.isReversed():
		consider(endsInReversal, 1, seriesTolerance)
	case relativeSlope >= minPlateauSlope && c.hasPlateau():
		consider(endsInPlateau, 1, seriesTolerance)
	case c.isCutOff(g) && c.height() >= minAbsenceGrowth*magnitude:
		consider(endsWithSeries, 1, absenceTolerance)
	}
	return r
}

// closenessToLimit is 1 if the climb has reached its limit, and falls to 0 if that takes another limitHorizon steps.
func (c *climb) closenessToLimit(ceiling float64) float64 {
	limit := 0.0
	if c.direction > 0 {
		limit = ceiling
	}
	hasLimit := c.direction < 0 || ceiling > 0
	if !hasLimit || c.top > limit {
		return 0
	}

	remaining := (limit - c.top) / c.finalSlope() / limitHorizon
	return max(0, 1-remaining*remaining)
}

// isNearTop reports whether only noise separates the value at an index from the peak.
func (c *climb) isNearTop(i int) bool { return c.values[i] >= c.top-c.variation-rampMargin*c.height() }

// isReversed reports whether the value jumps back shortly after the peak.
func (c *climb) isReversed() bool {
	// With noise, the peak can be some steps before the jump.
	for i := c.peak; i < c.n && c.isNearTop(i); i++ {
		low, _ := bounds(c.values[i:min(c.n, i+briefSteps+1)])
		if c.values[i]-low >= minReversal*c.height() {
			return true
		}
	}
	return false
}

// hasPlateau reports whether the value stays at the peak for longer than it ever paused on the way.
func (c *climb) hasPlateau() bool {
	after := c.values[c.peak+1 : c.n]
	low, high := bounds(after)
	return len(after) >= max(minPlateauSteps, 2*c.longestPause) && max(high-c.top, c.top-low) <= c.finalSlope()
}

// isCutOff reports whether a series that had risen since the start of the baseline ends at its peak, in the selected range.
// That is how the restart of a container looks, because its replacement has other labels.
func (c *climb) isCutOff(g *grid) bool {
	last := c.n - 1
	hasEnded := c.steps[last] < min(firstSelected+g.selected, g.stepOf(g.now))
	return c.direction > 0 && c.steps[0] == 0 && hasEnded && c.isNearTop(last)
}

// pattern returns the score in the selected steps until the end of the ramp. The effects of that end come later, so
// they do not lower its rank.
func (r ramp) pattern(g *grid) (p pattern) {
	for i := range min(max(1, r.last-firstSelected+1), g.selected) {
		p[i] = r.score
	}
	return p
}
