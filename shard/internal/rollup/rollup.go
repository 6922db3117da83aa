package rollup

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"
)

// These durations, in milliseconds, determine where a window may start. They are part of the format.
const (
	Tail   = 60_000  // all samples this close to the end of a bucket are kept
	Recent = 300_000 // the first sample this close to the end of a bucket is kept
)

// farthest bounds the timestamps that are summarized, so that arithmetic on them cannot overflow.
const farthest = 1 << 61

// Options configure Series.Append.
type Options struct {
	// Grid is the length of a bucket in milliseconds. It must be greater than Recent.
	Grid int64
	// AllSums stores a sum for every bucket. By default, sums are omitted if they cannot be exact,
	// and for steadily increasing counters, whose sums are rarely queried.
	AllSums bool
}

// Series is the rollup of one series. The zero value is empty.
type Series struct {
	T []int64 // milliseconds, strictly increasing
	V []float64
	// N is 1 plus the number of samples that were dropped after each sample. Dropped samples belong
	// to the same bucket, are never stale markers, and are on the same side of L-Recent.
	N       []int32
	Buckets []Bucket

	keep []bool
}

// Bucket describes the samples from the End of the previous Bucket to its own.
type Bucket struct {
	End   int32 // index in T
	Flags Flags
	// Excess adds up, for each dropped sample, its value minus that of the last kept sample before
	// it. Element 0 covers the samples up to L-Recent, and element 1 the others. Both are 0 unless
	// Summed is set, and they are rounded unless Integers is set.
	Excess [2]float64
}

// Flags are properties of a Bucket. They are part of the format.
type Flags uint8

const (
	// Gauge means that decreases may have been dropped, so the bucket is unusable for rates.
	Gauge Flags = 1 << iota
	// Summed means that Excess is valid.
	Summed
	// Integers means that all values, except for stale markers, are small enough integers for their
	// sum to be exact.
	Integers

	allFlags = Gauge | Summed | Integers
)

// Line returns the end of the bucket that contains t.
func Line(t, grid int64) int64 {
	r := t % grid
	if r > 0 {
		return t - r + grid
	}
	return t - r
}

// Reset empties the series and keeps its memory.
func (s *Series) Reset() {
	s.T, s.V, s.N, s.Buckets = s.T[:0], s.V[:0], s.N[:0], s.Buckets[:0]
}

// Append adds the rollup of samples, which must be in time order and later than those of s. The
// result for a bucket depends only on its own samples. If two calls divide the samples of a bucket,
// each part becomes a Bucket.
func (s *Series) Append(t []int64, v []float64, o Options) {
	for len(t) > 0 {
		line, n := t[0], 1
		if -farthest < t[0] && t[0] < farthest {
			line = Line(t[0], o.Grid)
			n, _ = slices.BinarySearch(t, line+1)
		}
		s.keep = slices.Grow(s.keep[:0], n)[:n]
		clear(s.keep)
		b := rawBucket{t: t[:n], v: v[:n], keep: s.keep}
		b.recent, _ = slices.BinarySearch(b.t, line-Recent+1)
		s.appendBucket(&b, b.mark(line, o.AllSums))
		t, v = t[n:], v[n:]
	}
}

func (s *Series) appendBucket(b *rawBucket, flags Flags) {
	out, first := Bucket{Flags: flags}, len(s.T)
	var base float64
	for i, v := range b.v {
		if b.keep[i] {
			s.T, s.V, s.N, base = append(s.T, b.t[i]), append(s.V, v), append(s.N, 1), v
			continue
		}
		s.N[len(s.N)-1]++
		switch {
		case flags&Summed == 0 || v == base || math.IsNaN(v): // NaNs are dropped only after a NaN
		case i < b.recent:
			out.Excess[0] += v - base
		default:
			out.Excess[1] += v - base
		}
	}
	if flags&Integers == 0 {
		out.Excess = [2]float64{rounded(out.Excess[0]), rounded(out.Excess[1])}
	}
	if out.End = int32(len(s.T)); len(s.T)-first == len(b.t) {
		out.Flags &^= Gauge
	}
	s.Buckets = append(s.Buckets, out)
}

// rounded keeps 16 bits of the mantissa. The others would be expensive to store, and could not make
// a sum exact.
func rounded(v float64) float64 {
	const dropped = 52 - 16
	if math.IsNaN(v) {
		return 0
	}
	return math.Float64frombits((math.Float64bits(v) + 1<<(dropped-1)) >> dropped << dropped)
}

// rawBucket selects the samples to keep from one bucket.
type rawBucket struct {
	t      []int64
	v      []float64
	keep   []bool
	recent int // index of the first sample after L-Recent
}

// mark fills in keep and returns the flags of the bucket.
func (b *rawBucket) mark(line int64, allSums bool) (flags Flags) {
	n := len(b.t)
	b.keepRange(0, 0)
	b.keepRange(b.recent, b.recent)
	tail, _ := slices.BinarySearch(b.t, line-Tail+1)
	b.keepRange(min(tail, n-2), n-1)
	b.markGaps()
	p := b.profile()
	// A counter that restarts often falls to near zero each time, unlike most gauges.
	if p.decreases > 2 && (p.dips > 2 || p.decreases > n/6) {
		flags |= Gauge
	} else if p.decreases > 0 {
		b.markResets()
	}
	if p.decreases > 0 || p.special {
		b.markExtremes(b.recent, p.negativeZero)
		b.markExtremes(0, p.negativeZero)
	}
	if !p.fractions && p.largest*2*float64(n) < 1<<53 {
		flags |= Integers
	}
	if allSums || flags&Integers != 0 && (p.decreases > 0 || p.changes <= 2) {
		flags |= Summed
	}
	return flags
}

func (b *rawBucket) keepRange(first, last int) {
	for i := max(first, 0); i <= last && i < len(b.keep); i++ {
		b.keep[i] = true
	}
}

// markGaps keeps both sides of every pause that is longer than a minute and than 2.5 intervals.
func (b *rawBucket) markGaps() {
	n := len(b.t) - 1
	if n < 1 {
		return
	}
	var some [9]int64
	for k := range some {
		i := k * n / len(some)
		some[k] = b.t[i+1] - b.t[i]
	}
	slices.Sort(some[:])
	longest := max(some[len(some)/2]*5/2, Tail)
	for i := range n {
		if b.t[i+1]-b.t[i] > longest {
			b.keepRange(i, i+1)
		}
	}
}

// profile describes the values of a bucket.
type profile struct {
	changes, decreases int
	dips               int     // decreases to more than half of the previous value
	largest            float64 // absolute value
	fractions          bool    // some value is neither an integer nor a stale marker
	negativeZero       bool
	special            bool // some value is NaN or -0
}

// profile also keeps the samples around stale markers and other NaNs.
func (b *rawBucket) profile() (p profile) {
	prev := b.v[0]
	for i, v := range b.v {
		if value.IsStaleNaN(v) {
			b.keepRange(i-2, i+1) // irate needs the last two samples before the marker
			p.special = true
			continue
		}
		if math.IsNaN(v) != math.IsNaN(prev) {
			b.keepRange(i-1, i)
			p.special = true
		}
		if v != prev {
			p.changes++
		}
		if v < prev {
			if p.decreases++; v > prev/2 || v < 0 {
				p.dips++
			}
		}
		if math.Float64bits(v) == 1<<63 {
			p.negativeZero, p.special, p.fractions = true, true, true
		}
		if a := math.Abs(v); a > p.largest {
			p.largest = a
		}
		p.fractions = p.fractions || v != math.Trunc(v)
		prev = v
	}
	return p
}

func (b *rawBucket) markResets() {
	for i := 1; i < len(b.v); i++ {
		if b.v[i] < b.v[i-1] {
			b.keepRange(i-1, i)
		}
	}
}

// markExtremes keeps the minimum and maximum of the samples from an index on. If zeros have both
// signs, it keeps the first of equal values, which is the one that Prometheus returns.
func (b *rawBucket) markExtremes(from int, first bool) {
	lo, hi := -1, -1
	for i := from; i < len(b.v); i++ {
		v := b.v[i]
		if math.IsNaN(v) {
			continue
		}
		free := b.keep[i] && !first // prefer a sample that is kept anyway
		if lo < 0 || v < b.v[lo] || free && v == b.v[lo] {
			lo = i
		}
		if hi < 0 || v > b.v[hi] || free && v == b.v[hi] {
			hi = i
		}
	}
	if lo >= 0 {
		b.keep[lo], b.keep[hi] = true, true
	}
}
