package reduce

import (
	"errors"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/internal/simd"
	"github.com/strandline-db/strandline/shard/model"
)

// ErrInexact means that sums were computed in advance, and that the values then turned out to be
// subject to rounding. The series must be read again with model.NeedAll.
var ErrInexact = errors.New("the sum of the samples depends on the order of addition")

// denseStep is the number of samples per step from which reducing them is faster than copying them.
const denseStep = 10

// Reducer appends the entries for one series to columns. Call Reset first and Finish last.
type Reducer struct {
	dst          *model.Columns
	windows      model.Windows
	need         model.Need
	starts, ends edges

	start int64 // the start timestamp of the entries that are not in dst.ST yet

	nextStart, nextEnd int64 // the edges that bound the current cell

	grid                       int64 // for which the following fields were computed
	startsAligned, endsAligned bool

	largest float64 // absolute value of a sample, for NeedSum
	sums    []float64
}

// Reset starts a series. dst must be empty, and Supports(w) must be true.
func (r *Reducer) Reset(dst *model.Columns, w *model.Windows) {
	dst.NoStaleMarkers = w.Need != model.NeedLast
	ends := edges{w.First, w.First + int64(w.Count-1)*w.Step, max(w.Step, 1)}
	starts := edges{ends.first - w.Width, ends.last - w.Width, ends.step}
	*r = Reducer{dst: dst, windows: *w, need: w.Need, starts: starts, ends: ends,
		nextStart: starts.first, nextEnd: ends.first, sums: r.sums}
}

// Release drops the reference to the columns.
func (r *Reducer) Release() { r.dst = nil }

// NeedsBuckets reports whether AddSeries examines the buckets of the rollup of a chunk.
func (r *Reducer) NeedsBuckets(s *chunk.Stats) bool {
	return r.need == model.NeedSum || r.need == model.NeedCounter && s.Resets > 0
}

// emit appends an entry that represents n samples. dst.N must be padded.
func (r *Reducer) emit(t int64, v float64, n int32) {
	c := r.dst
	c.T, c.V, c.N = append(c.T, t), append(c.V, v), append(c.N, n)
}

// pad extends dst.N, which stays empty for as long as samples are only copied.
func (r *Reducer) pad() {
	for c := r.dst; len(c.N) < len(c.T); {
		c.N = append(c.N, 1)
	}
}

// AddStats adds a chunk from its statistics. It returns false, and adds nothing, if they are not enough.
func (r *Reducer) AddStats(minT, maxT int64, s *chunk.Stats) bool {
	if s.Count < 3 || s.NaNs > 0 && r.need != model.NeedLast || r.divided(minT, maxT) {
		return false
	}
	first, last := s.First, s.Last
	switch r.need {
	case model.NeedEnds, model.NeedLast:
	case model.NeedCounter:
		if s.Resets > 0 {
			return false
		}
	case model.NeedMin:
		first, last = s.Min, s.Min
	case model.NeedMax:
		first, last = s.Max, s.Max
	case model.NeedSum: // statistics prove that values are integers only if they are constant
		if s.Min != s.Max || s.Min == 0 || !r.integers([]float64{s.Min}) {
			return false
		}
		last *= float64(s.Count - 1)
	default:
		return false
	}
	if first == 0 && (r.need == model.NeedMin || r.need == model.NeedMax) {
		return false // the sign of the first zero is unknown
	}
	r.pad()
	r.emit(minT, first, 1)
	r.emit(maxT, last, int32(s.Count-1))
	r.dst.Summarized += int64(s.Count)
	return true
}

// AddSeries adds the samples s.T[from:to], which are the rollup of a chunk for which Aligned is true.
// It returns false, and adds nothing, if the rollup is not exact for the need. It may modify the samples.
func (r *Reducer) AddSeries(s *rollup.Series, from, to int, stats *chunk.Stats) bool {
	t, v, n := s.T[from:to], s.V[from:to], s.N[from:to]
	if r.NeedsBuckets(stats) {
		first, _ := slices.BinarySearchFunc(s.Buckets, int32(from+1), func(b rollup.Bucket, i int32) int { return int(b.End - i) })
		last := first
		for ; last < len(s.Buckets) && int(s.Buckets[last].End) <= to; last++ {
			const exact = rollup.Summed | rollup.Integers
			if f := s.Buckets[last].Flags; r.need == model.NeedSum && f&exact != exact || r.need == model.NeedCounter && f&rollup.Gauge != 0 {
				return false
			}
		}
		if r.need == model.NeedSum {
			r.largest = max(r.largest, math.Abs(stats.Min), math.Abs(stats.Max))
			v = r.runSums(s, from, s.Buckets[first:last])
		}
	}
	if stats.NaNs > 0 && r.need != model.NeedLast {
		t, v, n = dropStale(t, v, n)
	}
	r.pad()
	for i, j := 0, 0; i < len(t); i = j {
		end, inside := r.Cell(t[i])
		count := n[i]
		for j = i + 1; j < len(t) && t[j] <= end; j++ {
			count += n[j]
		}
		if inside {
			r.addCell(t[i:j], v[i:j], count, stats.Resets > 0)
		}
	}
	r.dst.RolledUp += int64(stats.Count)
	return true
}

// runSums returns a value for each kept sample of the buckets, such that the values of every cell add
// up to the sum of its raw samples.
func (r *Reducer) runSums(s *rollup.Series, i int, buckets []rollup.Bucket) []float64 {
	r.sums = r.sums[:0]
	for _, b := range buckets {
		recent := rollup.Line(s.T[i], r.grid) - rollup.Recent
		for ; i < int(b.End); i++ {
			v := s.V[i]
			if s.N[i] > 1 {
				part := 0
				if s.T[i] > recent {
					part = 1
				}
				v = float64(v*float64(s.N[i])) + b.Excess[part]
				b.Excess[part] = 0
			}
			r.sums = append(r.sums, v)
		}
	}
	return r.sums
}

// Add adds decoded samples, which it may modify. stats describes them or a superset, and may be nil.
func (r *Reducer) Add(t []int64, v []float64, stats *chunk.Stats) error {
	if r.need != model.NeedLast && (stats == nil || stats.NaNs > 0) {
		t, v, _ = dropStale(t, v, nil)
	}
	if len(t) == 0 {
		return nil
	}
	if r.need == model.NeedSum && !r.integers(v) {
		if len(r.dst.N) > 0 {
			return ErrInexact
		}
		r.need = model.NeedAll
	}
	perMilli := float64(len(t)-1) / (float64(t[len(t)-1]) - float64(t[0]) + 1)
	sparse := r.ends.first != r.ends.last && perMilli*float64(r.ends.step) < denseStep
	if sparse || r.need == model.NeedAll && r.windows.Width >= r.ends.step {
		r.dst.T, r.dst.V = append(r.dst.T, t...), append(r.dst.V, v...)
		return r.drain()
	}
	if r.need != model.NeedAll {
		r.pad()
	}
	for i, j := 0, 0; i < len(t); i = j {
		end, inside := r.Cell(t[i])
		switch j = i + cellLen(t[i:], end, perMilli); {
		case !inside:
		case r.need == model.NeedAll:
			r.dst.T, r.dst.V = append(r.dst.T, t[i:j]...), append(r.dst.V, v[i:j]...)
		default:
			r.addCell(t[i:j], v[i:j], int32(j-i), stats == nil || stats.Resets > 0)
		}
	}
	return r.drain()
}

// cellLen returns the number of timestamps up to end, of which there is at least one. Scrapes are
// regular, so a guess from their frequency is usually right.
func cellLen(t []int64, end int64, perMilli float64) int {
	if t[len(t)-1] <= end {
		return len(t)
	}
	n := min(int((float64(end)-float64(t[0]))*perMilli)+1, len(t)-1)
	for range 3 {
		switch {
		case t[n] <= end:
			n++
		case t[n-1] > end:
			n--
		default:
			return n
		}
	}
	n, _ = slices.BinarySearch(t, end+1)
	return n
}

// addCell adds entries of one cell that together represent count samples.
func (r *Reducer) addCell(t []int64, v []float64, count int32, resets bool) {
	last := len(t) - 1
	switch {
	case last == 0 || r.need == model.NeedLast:
		r.emit(t[last], v[last], count)
	case r.need == model.NeedLastTwo:
		r.emit(t[last-1], v[last-1], count-1)
		r.emit(t[last], v[last], 1)
	case r.need == model.NeedSum:
		sum := 0.0
		for _, x := range v {
			sum += x
		}
		r.emit(t[last], sum, count)
	case r.need == model.NeedMin || r.need == model.NeedMax:
		r.emit(t[last], simd.Extreme(v, r.need == model.NeedMax), count)
	default:
		r.emit(t[0], v[0], 1)
		if resets && r.need == model.NeedCounter {
			for i := 1; i < last; i++ {
				if !(v[i-1] <= v[i] && v[i] <= v[i+1]) { // next to a decrease or a NaN
					r.emit(t[i], v[i], 1)
					count--
				}
			}
		}
		r.emit(t[last], v[last], count-1)
	}
}

// dropStale removes stale markers in place. n may be nil.
func dropStale(t []int64, v []float64, n []int32) ([]int64, []float64, []int32) {
	k := slices.IndexFunc(v, value.IsStaleNaN)
	if k < 0 {
		return t, v, n
	}
	for i := k; i < len(v); i++ {
		if value.IsStaleNaN(v[i]) {
			continue
		}
		if t[k], v[k] = t[i], v[i]; n != nil {
			n[k] = n[i]
		}
		k++
	}
	return t[:k], v[:k], n[:min(k, len(n))]
}

// integers reports whether all values are integers other than -0, and updates largest.
func (r *Reducer) integers(v []float64) bool {
	var bound int64
	for _, x := range v {
		i := int64(x)
		if math.Float64bits(float64(i)) != math.Float64bits(x) {
			return false
		}
		bound = max(bound, i^i>>63)
	}
	r.largest = max(r.largest, float64(bound)+1)
	return true
}

// drain offers the entries to the caller, unless Finish may still reject them.
func (r *Reducer) drain() error {
	if r.dst.Drain == nil || r.need == model.NeedSum {
		return nil
	}
	if len(r.dst.N) > 0 {
		r.pad()
	}
	r.completeStarts()
	return r.dst.Drain()
}

// Finish completes the columns. It can fail with ErrInexact.
func (r *Reducer) Finish() error {
	r.completeStarts()

	c := r.dst
	if len(c.N) == 0 {
		return nil
	}
	r.pad()
	if r.need == model.NeedSum && r.largest*float64(widest(c, r.windows.Width)) >= 1<<53 {
		return ErrInexact
	}
	return nil
}

// widest returns the maximum number of samples that the entries in any window of a width represent.
func widest(c *model.Columns, width int64) (most int64) {
	var count int64
	first := 0
	for i, t := range c.T {
		for count += int64(c.N[i]); c.T[first] <= t-width && first < i; first++ {
			count -= int64(c.N[first])
		}
		most = max(most, count)
	}
	return most
}
