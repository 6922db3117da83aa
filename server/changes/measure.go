package changes

import (
	"math"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// measure is the quantity that is compared. Its values are part of the API.
type measure string

const (
	measureValue   measure = "value"   // of a gauge
	measureRate    measure = "rate"    // per second, of a counter, of deltas or of the observations of a histogram
	measureAverage measure = "average" // of the observations of a histogram or summary
	measureAge     measure = "age"     // in seconds, of a timestamp
	measureSeries  measure = "series"  // the number of series in a group of peers
)

// metricType is what the metadata or the name of a metric implies for its series.
type metricType uint8

const (
	typeUnknown metricType = iota
	typeGauge
	typeCounter
	typeLikelyCounter // only by its name
)

const (
	// minIncreases is the number of increases from which a series of unknown type can be a counter.
	minIncreases = 3
	// minClearIncreases is the number of increases in the baseline from which a declared gauge can be a counter.
	minClearIncreases = 10
	// gaugeResolution is less than 1, so that a state such as up is a clear change.
	gaugeResolution = 0.2
	// counterResolution is in events per step.
	counterResolution = 0.5
	// utilizationResolution applies to counters of seconds, such as CPU time. It is 0.2% of the time.
	utilizationResolution = 0.002
	// pageBytes is the resolution of all metrics that count bytes.
	pageBytes = 4096
	// maxTimestampOffset is how far a new value of a timestamp can be from the time of its sample, in milliseconds.
	maxTimestampOffset = 24 * 3600 * 1000
)

// behavior summarizes the samples of a series.
type behavior struct {
	increases, decreases int
	resets               int // decreases to almost zero
	isFractional         bool
	isNegative           bool
}

func behaviorOf(values []float64) (b behavior) {
	previous := math.NaN()
	for _, v := range values {
		if v == previous || !isUsable(v) {
			continue
		}
		if v > previous {
			b.increases++
		} else if v < previous {
			b.decreases++
			if v <= previous/10 {
				b.resets++
			}
		}
		b.isFractional = b.isFractional || v != math.Trunc(v)
		b.isNegative = b.isNegative || v < 0
		previous = v
	}
	return b
}

// classify reports whether a series is a counter. If it is not, mayBeCounter reports whether it is of unknown type, was
// constant in the baseline and has only increased since. b is the behavior of all samples in c.
//
// Clear behavior overrides the metadata, because all teams share the metadata of a name.
func (x *converter) classify(c *model.Columns, t metricType, b behavior) (isCounter, mayBeCounter bool) {
	mostlyIncreases := b.increases >= minIncreases*b.decreases
	switch {
	case t == typeCounter:
		return mostlyIncreases || b.decreases-b.resets < minIncreases, false
	case t == typeLikelyCounter:
		return mostlyIncreases || b.decreases == b.resets, false
	case b.isNegative || b.increases == 0 || b.decreases > b.resets:
		return false, false
	}
	n, _ := slices.BinarySearch(c.T, x.grid.baselineEnd())
	baseline := behaviorOf(c.V[:n])
	switch {
	case t == typeGauge && baseline.increases < minClearIncreases:
		return false, false
	case n >= minBaselineSteps && baseline.increases == 0:
		return false, b.decreases == 0
	default:
		return b.increases >= minIncreases*(1+2*b.resets), false
	}
}

// timestampUnit returns the milliseconds per unit of a series whose values are Unix times, and otherwise 0. Such a
// series changes at least once, and only to about the current time.
func timestampUnit(t []int64, v []float64) float64 {
	for _, unit := range [...]float64{1000, 1} {
		changes, current := 0, 0
		for i := 1; i < len(v) && changes == current; i++ {
			if v[i] == v[i-1] || !isUsable(v[i]) || !isUsable(v[i-1]) {
				continue
			}
			changes++
			if t[i] > 10*maxTimestampOffset && math.Abs(v[i]*unit-float64(t[i])) <= maxTimestampOffset {
				current++
			}
		}
		if changes > 0 && changes == current {
			return unit
		}
	}
	return 0
}

// converter turns the samples of a series into signals. It reuses its memory for each series.
type converter struct {
	grid *grid
	// The columns of native histograms.
	t, st       []int64
	count, sums []float64
}

// convert returns the signals of a series, which it stores in dst. A native histogram has two: its count and
// its average. convert overwrites the values in c.
func (x *converter) convert(dst *[2]signal, c *model.Columns, name string, t metricType) []signal {
	if len(c.Hist) > len(c.T) {
		return x.convertHistograms(dst, c)
	}
	if len(c.T) < 2 {
		return nil
	}
	s, b := &dst[0], behaviorOf(c.V)
	unit := 0.0
	if b.increases > 0 && t != typeCounter {
		unit = timestampUnit(c.T, c.V)
	}
	isCounter, mayBeCounter := x.classify(c, t, b)
	s.ceiling = ceilingOf(name)

	switch {
	case slices.ContainsFunc(c.ST, temporality.IsDelta):
		s.measure = measureRate
		s.spread(x.grid, c.T, c.ST, c.V)
	case unit != 0:
		s.measure = measureAge
		for i, v := range c.V {
			c.V[i] = (float64(c.T[i]) - v*unit) / 1000
		}
		s.hold(x.grid, c.T, c.V)
	case isCounter && !x.isEndingRamp(s, c, name, t):
		s.measure = measureRate
		toRates(c.T, c.V, c.V)
		s.hold(x.grid, c.T, c.V)
	default:
		s.measure = measureValue
		s.hold(x.grid, c.T, c.V)
	}

	s.resolution = x.resolutionOf(s.measure, name, b)
	isCounting := s.measure == measureRate || s.measure == measureValue && mayBeCounter
	s.countsEvents = isCounting && !b.isFractional && !isBytes(name)
	return dst[:1]
}

// isEndingRamp reports whether a series that behaves like a counter is a gauge that has only grown, such as leaked memory
// or used disk space. Only its type or its name, and the end of the growth, distinguish the two. It overwrites s.
func (x *converter) isEndingRamp(s *signal, c *model.Columns, name string, t metricType) bool {
	hasGaugeName := strings.HasSuffix(name, "_bytes") || s.ceiling > 0
	if t != typeGauge && (t != typeUnknown || !hasGaugeName) {
		return false
	}

	s.resolution = 0
	s.hold(x.grid, c.T, c.V)
	return s.findRamp(x.grid).score >= minLevelScore
}

func isBytes(name string) bool { return strings.Contains(name, "_bytes") }

func (x *converter) resolutionOf(m measure, name string, b behavior) float64 {
	unit := 1.0
	if isBytes(name) {
		unit = pageBytes
	}
	switch {
	case m == measureAge:
		return 1
	case m == measureRate && strings.HasSuffix(name, "_seconds_total"):
		return utilizationResolution
	case b.isFractional:
		return 0
	case m == measureRate:
		return unit * counterResolution * 1000 / float64(x.grid.step)
	default:
		return unit * gaugeResolution
	}
}

func (x *converter) convertHistograms(dst *[2]signal, c *model.Columns) []signal {
	if len(c.Hist) < 2 {
		return nil
	}
	isGauge := x.loadHistograms(c.Hist)
	count, average := &dst[0], &dst[1]
	count.measure = measureRate
	count.ceiling = 0
	switch {
	case slices.ContainsFunc(x.st, temporality.IsDelta):
		count.spread(x.grid, x.t, x.st, x.count)
		average.spread(x.grid, x.t, x.st, x.sums)
	case isGauge:
		count.measure = measureValue
		count.hold(x.grid, x.t, x.count)
		average.hold(x.grid, x.t, x.sums)
	default:
		toRates(x.t, x.sums, x.count)
		toRates(x.t, x.count, x.count)
		count.hold(x.grid, x.t, x.count)
		average.hold(x.grid, x.t, x.sums)
	}
	count.resolution = x.resolutionOf(count.measure, "", behavior{})
	count.countsEvents = count.measure == measureRate
	average.divideBy(&count.values)
	return dst[:]
}

// loadHistograms fills the columns, and reports whether the histograms are gauges.
func (x *converter) loadHistograms(samples []model.HistogramSample) (isGauge bool) {
	x.t = x.t[:0]
	x.st = x.st[:0]
	x.count = x.count[:0]
	x.sums = x.sums[:0]
	for _, s := range samples {
		count, sum, hint := summarize(s)
		if value.IsStaleNaN(sum) {
			count = sum
		}
		x.t = append(x.t, s.T)
		x.st = append(x.st, s.ST)
		x.count = append(x.count, count)
		x.sums = append(x.sums, sum)
		isGauge = isGauge || hint == histogram.GaugeType
	}
	return isGauge
}

func summarize(s model.HistogramSample) (count, sum float64, hint histogram.CounterResetHint) {
	if s.H != nil {
		return float64(s.H.Count), s.H.Sum, s.H.CounterResetHint
	}
	return s.FH.Count, s.FH.Sum, s.FH.CounterResetHint
}

// toRates replaces each value with the rate per second since the previous one. The first becomes NaN. A decrease
// in counter, which may be v itself, is a reset.
func toRates(t []int64, v, counter []float64) {
	previousT, previousV, previousCounter := int64(0), math.NaN(), math.NaN()
	for i, current := range v {
		if !isUsable(current) {
			continue
		}
		increase := current - previousV
		if counter[i] < previousCounter {
			increase = current
		}
		previousCounter = counter[i]
		v[i] = increase * 1000 / float64(t[i]-previousT)
		previousT = t[i]
		previousV = current
	}
}
