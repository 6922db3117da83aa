package rollup

import (
	"bytes"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// Spreader estimates the samples that downsampling has dropped. The zero value is ready for use.
//
// In each part of an interval, before and after L-Recent, the estimates have the same count and sum as
// the dropped samples, and lie between the real minimum and maximum. Unless the interval is a gauge,
// they also lie between their real neighbors and never decrease. A function of an aligned window
// therefore has the same result for the estimates as for the dropped samples. SetFill can give up the sum.
type Spreader struct {
	linear  bool // the estimates of counters are on straight lines
	unclear bool // but the series may be a state, such as a number of replicas, that lines would bias
	real    []realSample
	spans   []span
}

// SetFill selects the estimates for the series with a key.
func (s *Spreader) SetFill(fill model.Fill, key []byte) {
	name, point := model.KeyValue(key, "__name__"), fill == model.FillPoint
	s.unclear = point && bytes.HasSuffix(name, []byte("_count"))
	s.linear = fill == model.FillLinear || s.unclear || point && bytes.HasSuffix(name, []byte("_bucket"))
}

// realSample is a kept or late sample.
type realSample struct {
	t, st int64
	v     float64
	// anchor replaces v in estimates. It differs from v only for a late sample that is NaN or unusual.
	anchor   float64
	n        int     // the number of estimates that follow
	base     float64 // the kept value to which Excess relates them
	replaces bool    // it is late, and in the place of dropped samples
}

// span is a run whose values are being computed. Until the last step, they are offsets from lo.
type span struct {
	v        []float64
	t        []int64 // of the real sample before v, of v, and of the real sample after it
	from, to float64 // the anchors
	lo, hi   float64 // the bounds of the values
	base     float64
}

// position returns how far value i is between the real samples, by time, from 0 to 1.
func (p *span) position(i int) float64 {
	length := p.t[len(p.t)-1] - p.t[0]
	x := float64(p.t[i+1]-p.t[0]) / float64(length)
	if nearest := min(p.t[i+1]-p.t[i], p.t[i+2]-p.t[i+1]); nearest<<12 < length {
		return x // rounding would distort the rate to the nearest sample
	}
	// With a short binary fraction, integer counters are interpolated without rounding errors, which could
	// otherwise put two equal buckets out of order.
	return math.Round(x*(1<<20)) / (1 << 20)
}

// Append appends the real and estimated samples of an interval to dst, and the ranges of the estimates
// to dst.Estimates. dst.ST must be empty or as long as dst.T.
//
// late contains the samples that were written to the interval after it was downsampled. Each one
// replaces the kept sample with its timestamp, or otherwise the nearest estimate of its run, so a
// retry is not counted twice. Unless late repeats every kept sample, it may be new data rather than a
// retry, so the replacements are marked in dst.Estimates.
func (s *Spreader) Append(dst *model.Columns, iv *Interval, late *model.Columns) {
	excess := s.merge(iv, late)
	first, withST := len(dst.T), iv.ST != 0 || len(late.ST)+len(dst.ST) > 0
	for withST && len(dst.ST) < first {
		dst.ST = append(dst.ST, 0)
	}
	repeated := !slices.ContainsFunc(iv.T, func(t int64) bool { _, found := slices.BinarySearch(late.T, t); return !found })
	gauge, irregular := iv.Flags&Gauge != 0, iv.Irregular()
	for i, x := range s.real {
		if x.replaces && !repeated {
			dst.Estimates = append(dst.Estimates, model.Estimate{MinT: x.t, MaxT: x.t - 1, Last: x.anchor, Gauge: gauge})
		}
		dst.T, dst.V = append(dst.T, x.t), append(append(dst.V, x.v), make([]float64, x.n)...)
		if x.n > 0 {
			next := s.real[i+1].t
			dst.T = run{x.t, next, x.n}.appendTimes(dst.T)
			dst.Estimates = append(dst.Estimates, model.Estimate{MinT: x.t + 1, MaxT: next - 1, Last: x.anchor, Gauge: gauge, Irregular: irregular})
		}
		for st := x.st; withST && len(dst.ST) < len(dst.T); st = iv.ST {
			dst.ST = append(dst.ST, st)
		}
	}
	for part := range excess {
		whole := s.findSpans(dst.T[first:], dst.V[first:], iv, part)
		s.distribute(iv, excess[part], iv.Excess[part], whole)
	}
}

// merge fills s.real, and returns the excess that remains for the estimates.
func (s *Spreader) merge(iv *Interval, late *model.Columns) (excess [2]float64) {
	s.real, excess = s.real[:0], iv.Excess
	k := 0
	add := func(fallback float64) {
		x := realSample{t: late.T[k], v: late.V[k], anchor: late.V[k]}
		if math.IsNaN(x.v) || model.Unusual(x.v) {
			x.anchor = fallback
		}
		if k < len(late.ST) {
			x.st = late.ST[k]
		}
		s.real, k = append(s.real, x), k+1
	}
	for i, t := range iv.T {
		for k < len(late.T) && late.T[k] < t {
			add(iv.V[i])
		}
		if k < len(late.T) && late.T[k] == t {
			add(iv.V[i])
		} else {
			s.real = append(s.real, realSample{t: t, st: iv.ST, v: iv.V[i], anchor: iv.V[i]})
		}
		r := iv.runAfter(i)
		if r.n == 0 {
			continue
		}
		from := len(s.real) - 1
		for k < len(late.T) && late.T[k] <= r.latest() {
			add(s.real[len(s.real)-1].anchor)
		}
		excess[r.part()] -= split(r, s.real[from:], iv.V[i])
	}
	for k < len(late.T) {
		add(0)
	}
	return excess
}

// split divides the estimates of a run among its first sample and the late samples in it. It returns
// the share of the excess that the late samples account for.
func split(r run, samples []realSample, base float64) (excess float64) {
	late := len(samples) - 1
	rank := 0 // of the previous sample, if the first is 0 and the dropped ones are 1 to r.n
	for j := range samples {
		x := &samples[j]
		next, room := r.n+1, r.latest()-x.t
		if j < late {
			t := samples[j+1].t
			nearest := int(math.Round(float64(t-r.after) / float64(r.before-r.after) * float64(r.n+1)))
			nearest = max(nearest, r.n-int(r.latest()-t)) // the remaining estimates must fit
			next, room = max(rank+1, min(nearest, r.n-(late-j-1))), t-x.t-1
		}
		x.n, x.base, x.replaces = max(0, min(next-rank-1, int(room))), base, j > 0
		if j > 0 && j <= r.n && !math.IsNaN(base) {
			excess += x.anchor - base
		}
		rank = next
	}
	return excess
}

// findSpans fills s.spans with the runs of one part of the interval, whose samples are t and v. It
// reports whether they are integers.
func (s *Spreader) findSpans(t []int64, v []float64, iv *Interval, part int) (whole bool) {
	since := iv.Start() + [...]int64{0, IntervalLength - Recent}[part]
	least, most := math.Inf(1), math.Inf(-1)
	for _, x := range s.real {
		if x.t > since && !math.IsNaN(x.anchor) {
			least, most = min(least, x.anchor), max(most, x.anchor)
		}
	}
	s.spans, whole = s.spans[:0], iv.Flags&Integers != 0
	for i, x := range s.real {
		times, values := t, v[1:1+x.n]
		t, v = t[1+x.n:], v[1+x.n:]
		if x.n == 0 || (run{after: x.t}).part() != part {
			continue
		}
		p := span{v: values, t: times[:x.n+2], from: x.anchor, to: s.real[i+1].anchor, lo: least, hi: most, base: x.base}
		if math.IsNaN(p.base) || math.IsNaN(p.from) || math.IsNaN(p.to) {
			for k := range values {
				values[k] = math.NaN()
			}
			continue
		}
		if iv.Flags&Gauge == 0 {
			p.to = max(p.from, p.to) // only a late sample can be lower: it is one reset, not many
			p.lo, p.hi = p.from, p.to
		}
		s.spans, whole = append(s.spans, p), whole && p.lo == math.Trunc(p.lo) && p.hi == math.Trunc(p.hi)
	}
	return whole
}

// distribute computes the values of s.spans. It starts from straight lines between the real samples,
// and corrects their sum as far as the bounds allow. stored is the excess before late samples.
func (s *Spreader) distribute(iv *Interval, excess, stored float64, whole bool) {
	target, capacity, floor := excess, 0.0, 0.0 // sums of offsets, and of the lower bounds
	for _, p := range s.spans {
		n := float64(len(p.v))
		target -= float64(n * (p.lo - p.base))
		capacity += float64(n * (p.hi - p.lo))
		floor += float64(n * p.lo)
		for i := range p.v {
			p.v[i] = p.from - p.lo + float64((p.to-p.from)*p.position(i))
		}
	}
	if target = min(target, capacity); !(target > 0) {
		target = 0
	}
	tolerance := 0.0 // of target: the error of rounded
	if !whole && stored != 0 {
		tolerance = math.Ldexp(1, math.Ilogb(stored)-17)
	}
	missing, counter := target-s.sum(), iv.Flags&Gauge == 0
	switch {
	case len(s.spans) == 0:
	case !counter:
		s.flatten(missing, target, capacity)
		if unit := s.levels(); unit > 0 && math.Abs(math.Remainder(target, unit)) <= tolerance {
			s.round(target, unit, phase(iv), false)
		} else if whole {
			s.round(target, 1, phase(iv), false)
		}
	case s.linear && (!s.unclear || math.Abs(missing) <= math.Abs(floor+target)/200):
	case s.rests() && s.findSteps(target, capacity, tolerance):
	case !s.linear:
		if s.stretch(s.bend(missing), target, capacity); whole {
			s.round(target, 1, 0.5, true)
		}
	}
	s.addBounds(counter)
}

// addBounds turns offsets into values.
func (s *Spreader) addBounds(counter bool) {
	for _, p := range s.spans {
		floor := p.lo
		for i, offset := range p.v {
			v := max(floor, min(p.lo+offset, p.hi)) // rounding errors must not cause a counter reset
			if offset >= p.hi-p.lo {
				v = p.hi
			}
			if p.v[i] = v; counter {
				floor = v
			}
		}
	}
}

// flatten moves the lines of a gauge to the sum target. The further they are from it, the more likely
// their ends are brief outliers, which say nothing about their neighbors, so the flatter they become.
func (s *Spreader) flatten(missing, target, capacity float64) {
	n, sum := 0.0, target-missing
	for _, p := range s.spans {
		n += float64(len(p.v))
	}
	fit := 1.0 // the largest weight that keeps the values within their bounds
	if missing < 0 {
		fit = target / sum
	} else if missing > 0 {
		fit = (capacity - target) / (capacity - sum)
	}
	for _, p := range s.spans {
		for i, v := range p.v {
			p.v[i] = target/n + float64(fit*fit*fit*fit*(v-sum/n))
		}
	}
}

// levels returns the distance between the bounds of a gauge if no real sample is between them, and
// otherwise 0.
func (s *Spreader) levels() float64 {
	lo, hi := s.spans[0].lo, s.spans[0].hi
	if slices.ContainsFunc(s.real, func(x realSample) bool { return lo < x.anchor && x.anchor < hi }) {
		return 0
	}
	return hi - lo
}

// phase returns a fraction that varies evenly from one interval to the next, so that no position in an
// interval is always rounded the same way.
func phase(iv *Interval) float64 {
	return (float64(uint64(iv.Start()/IntervalLength)*0x9e3779b97f4a7c15>>56) + 0.5) / 256
}

// rests reports whether two consecutive real samples are equal, as those of a state are.
func (s *Spreader) rests() bool {
	for i := 1; i < len(s.real); i++ {
		if s.real[i].anchor == s.real[i-1].anchor {
			return true
		}
	}
	return false
}

// findSteps makes each span a single step from lo to hi, if such steps have the sum target. This
// restores states such as status codes and start times, for which other values are meaningless.
func (s *Spreader) findSteps(target, capacity, tolerance float64) bool {
	search := stepSearch{low: capacity-target < target, tolerance: tolerance, tries: 1000}
	return search.solve(s.spans, min(target, capacity-target))
}

// stepSearch finds the number of values that each span has at the rarer of its bounds.
type stepSearch struct {
	low       bool // the rarer bound is lo
	tolerance float64
	tries     int
}

// solve reports whether the rare values of the spans can add up to rest, and sets the offsets if so.
// It tries equal numbers first.
func (x *stepSearch) solve(spans []span, rest float64) bool {
	if len(spans) == 0 {
		return math.Abs(rest) <= x.tolerance
	}
	p, heights := spans[0], 0.0
	for _, q := range spans {
		heights += q.hi - q.lo
	}
	height, n := p.hi-p.lo, len(p.v)
	if height == 0 {
		return x.solve(spans[1:], rest)
	}
	share := int(max(0, min(math.Round(rest/heights), float64(n))))
	for d := 0; d <= 2*n && x.tries > 0 && (d == 0 || heights > height); d++ {
		k := share + (d+1)/2*(1-d%2*2) // share, share-1, share+1, ...
		x.tries--
		if k < 0 || k > n || !x.solve(spans[1:], rest-float64(float64(k)*height)) {
			continue
		}
		if !x.low {
			k = n - k
		}
		for clear(p.v[:k]); k < n; k++ {
			p.v[k] = height
		}
		return true
	}
	return false
}

func (s *Spreader) sum() (sum float64) {
	for _, p := range s.spans {
		for _, v := range p.v {
			sum += v
		}
	}
	return sum
}

// bend turns lines into parabolas, so that the rate changes steadily and stays positive. It returns
// the part of missing that this cannot add to the sum.
func (s *Spreader) bend(missing float64) float64 {
	var most float64
	for _, p := range s.spans {
		for i := range p.v {
			x := p.position(i)
			most += float64((p.hi - p.lo) * x * (1 - x))
		}
	}
	if most == 0 {
		return missing
	}
	curvature := max(-1, min(1, missing/most))
	for _, p := range s.spans {
		height := curvature * (p.hi - p.lo)
		for i := range p.v {
			x := p.position(i)
			p.v[i] += float64(height * x * (1 - x))
		}
	}
	if math.Abs(missing) <= most {
		return 0
	}
	return missing - float64(curvature*most)
}

// stretch adds missing to the sum by moving all values the same fraction of the way to a bound.
func (s *Spreader) stretch(missing, target, capacity float64) {
	if missing == 0 {
		return
	}
	sum := target - missing
	for _, p := range s.spans {
		bound, fraction := 0.0, -missing/sum
		if missing > 0 {
			bound, fraction = p.hi-p.lo, missing/(capacity-sum)
		}
		if !(fraction < 1) {
			fraction = 1
		}
		for i, v := range p.v {
			p.v[i] = v + float64(fraction*(bound-v))
		}
	}
}

// round makes the offsets multiples of unit that add up to target. For a gauge, each rounding error is
// carried to the next value, which spreads them evenly.
func (s *Spreader) round(target, unit, carry float64, counter bool) {
	target = math.Round(target / unit)
	for _, p := range s.spans {
		floor := 0.0
		for i, v := range p.v {
			k := max(floor, min(math.Floor(v/unit+carry), (p.hi-p.lo)/unit))
			if counter {
				floor = k
			} else {
				carry += v/unit - k
			}
			p.v[i], target = k*unit, target-k
		}
	}
	// Raising the last values first, and lowering the first ones, keeps a counter in order.
	for before := 0.0; target != 0 && target != before; {
		before = target
		for _, p := range s.spans {
			for i := len(p.v) - 1; i >= 0 && target > 0; i-- {
				if p.v[i] < p.hi-p.lo {
					p.v[i] += unit
					target--
				}
			}
			for i := 0; i < len(p.v) && target < 0; i++ {
				if p.v[i] > 0 {
					p.v[i] -= unit
					target++
				}
			}
		}
	}
}
