package samplediff

import (
	"math"
	"slices"
	"strconv"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model/temporality"
)

// VictoriaMetrics stores about 12 significant digits of a value. The values of one block are then scaled to 64-bit
// integers with a common exponent, which also limits the precision relative to the largest one.
const (
	roundingOfValue   = 1e-11
	roundingOfLargest = 1e-17
)

// tolerance defines which samples are equal. The zero value requires the same values.
type tolerance struct {
	relative, absolute float64
	totalsOnly         bool // histograms are compared by their count and sum
	countsOnly         bool // a histogram equals a float that is its count
	deltasDiffer       bool // a delta equals only a delta
	everyValue         bool // each of several wanted values at one timestamp needs a counterpart
}

// toleranceFor returns the tolerance for comparing a series between two servers.
func toleranceFor(relative float64, a, b Fidelity, samples []sample) tolerance {
	t := tolerance{relative: relative, totalsOnly: a == QueryAPI || b == QueryAPI}
	if a != VictoriaMetrics && b != VictoriaMetrics {
		return t
	}
	t.relative = max(relative, roundingOfValue)
	for _, s := range samples {
		if !math.IsNaN(s.v) && !math.IsInf(s.v, 0) {
			t.absolute = max(t.absolute, roundingOfLargest*math.Abs(s.v))
		}
	}
	return t
}

func (t tolerance) equal(a, b sample) bool {
	switch {
	case !t.equalFloats(a.v, b.v), t.deltasDiffer && a.isDelta() != b.isDelta():
		return false
	case t.countsOnly || a.histogram == nil && b.histogram == nil:
		return true
	case a.histogram == nil || b.histogram == nil:
		return false
	}
	x := a.floatHistogram()
	y := b.floatHistogram()
	if !t.equalFloats(x.Sum, y.Sum) {
		return false
	}
	y.Sum = x.Sum
	y.Count = x.Count
	return t.totalsOnly || x.Equals(y)
}

func (t tolerance) equalFloats(x, y float64) bool {
	if math.IsNaN(x) || math.IsNaN(y) {
		return math.IsNaN(x) && math.IsNaN(y) && value.IsStaleNaN(x) == value.IsStaleNaN(y)
	}
	if x == y {
		return true
	}
	difference := math.Abs(x - y)
	return !math.IsInf(difference, 0) && difference <= max(t.absolute, t.relative*max(math.Abs(x), math.Abs(y)))
}

// floatHistogram returns a copy without empty buckets, because a chunk adds those of its other histograms.
func (s sample) floatHistogram() *histogram.FloatHistogram {
	if s.histogram.H != nil {
		return s.histogram.H.ToFloat(nil).Compact(0)
	}
	return s.histogram.FH.Copy().Compact(0)
}

func (s sample) isDelta() bool { return temporality.IsDelta(s.st) && !s.isStale() }

// text formats a sample without its timestamp.
func (s sample) text() string {
	if s.isDelta() {
		return s.valueText() + " (delta)"
	}
	return s.valueText()
}

func (s sample) valueText() string {
	switch {
	case s.histogram != nil:
		return s.floatHistogram().String()
	case s.isStale():
		return "stale marker"
	}
	return strconv.FormatFloat(s.v, 'g', -1, 64)
}

// conflict is a timestamp at which two servers have different values.
type conflict struct{ want, got sample }

// pairing is the result of matching two series by their timestamps.
type pairing struct {
	equal     int
	missing   []sample // only in the wanted series
	extra     []sample // only in the other one
	conflicts []conflict
}

// match pairs two sorted series. VictoriaMetrics can have several values at one timestamp, of which an import keeps
// one, so by default a timestamp is equal if any of its values is. The result can share the memory of want.
func match(want, got []sample, t tolerance) (p pairing) {
	if len(got) == 0 {
		return pairing{missing: want}
	}
	for len(want) > 0 && len(got) > 0 {
		at := min(want[0].t, got[0].t)
		a := leading(want, at)
		b := leading(got, at)
		want = want[len(a):]
		got = got[len(b):]
		switch {
		case len(b) == 0:
			p.missing = append(p.missing, a...)
		case len(a) == 0:
			p.extra = append(p.extra, b...)
		case t.everyValue && len(a) > 1:
			p.matchEach(a, b, t)
		case t.anyEqual(a, b):
			p.equal++
		default:
			p.conflicts = append(p.conflicts, conflict{a[0], b[0]})
		}
	}
	p.missing = append(p.missing, want...)
	p.extra = append(p.extra, got...)
	return p
}

// matchEach pairs each wanted value of one timestamp separately.
func (p *pairing) matchEach(want, got []sample, t tolerance) {
	for i := range want {
		if t.anyEqual(want[i:i+1], got) {
			p.equal++
		} else {
			p.conflicts = append(p.conflicts, conflict{want[i], got[0]})
		}
	}
}

// leading returns the first samples, as long as they have the timestamp t.
func leading(samples []sample, t int64) []sample {
	n := 0
	for n < len(samples) && samples[n].t == t {
		n++
	}
	return samples[:n]
}

func (t tolerance) anyEqual(a, b []sample) bool {
	for _, x := range a {
		if slices.ContainsFunc(b, func(y sample) bool { return t.equal(x, y) }) {
			return true
		}
	}
	return false
}

// remove deletes the elements for which drop is true, and returns their number.
func remove[T any](list *[]T, drop func(T) bool) int {
	before := len(*list)
	*list = slices.DeleteFunc(*list, drop)
	return before - len(*list)
}
