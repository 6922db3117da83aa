package rollup

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/wal/varint"
)

// IntervalLength is the grid of downsampled data, in milliseconds.
const IntervalLength = model.DownsampleInterval

// Interval is what remains of the float samples of one series in [Start, Start+IntervalLength) after
// downsampling. Unlike a bucket, it includes the line at its start rather than the one at its end, so
// it never crosses a block boundary or a retention cutoff. A sample on that line is always kept.
type Interval struct {
	T      []int64 // the real samples that were kept; never empty
	V      []float64
	N      []int32 // as in Series
	Flags  Flags
	Excess [2]float64 // as in Bucket
	ST     int64      // the start timestamp of all samples; 0 if there is none
}

// Downsamplable reports whether a timestamp is small enough to be in an Interval.
func Downsamplable(t int64) bool { return -farthest/2 < t && t < farthest/2 }

// Start returns the first millisecond of the interval.
func (iv *Interval) Start() int64 { return model.DownsampleStart(iv.T[0]) }

// Downsample summarizes the samples of one interval. st is empty or as long as t. It returns false if
// no sample can be dropped, or if the samples must stay because estimates could not represent them.
//
// Replicas run this function independently, so its result is part of the log format. A change to it,
// or to Series.Append, requires a new version of the downsampling operation.
func Downsample(t []int64, v []float64, st []int64) (Interval, bool) {
	if len(t) < 4 || slices.ContainsFunc(v, model.Unusual) {
		return Interval{}, false
	}
	if len(st) > 0 && (slices.Min(st) != slices.Max(st) || temporality.IsDelta(st[0])) {
		return Interval{}, false
	}
	var s Series
	s.Append(t, v, Options{Grid: IntervalLength, AllSums: true})
	b := s.Buckets[len(s.Buckets)-1] // an earlier one has only the sample on the line
	if len(s.T) == len(t) || len(s.T) > MaxSamples || b.Flags&Gauge != 0 && restarting(v) {
		return Interval{}, false
	}
	iv := Interval{T: s.T, V: s.V, N: s.N, Flags: b.Flags, Excess: b.Excess}
	if len(st) > 0 {
		iv.ST = st[0]
	}
	return iv, true
}

// An imported interval may represent a sample every 100 ms, plus some per kept sample. Its estimates
// would otherwise be out of all proportion to the request.
const maxImported, maxImportedPerKept = IntervalLength / 100, 100

// FromSummary returns the interval of a summary, and false if the summary is invalid.
func FromSummary(s *model.Summary) (Interval, bool) {
	iv, _, ok := new(Codec).EncodeSummary(nil, s)
	return iv, ok
}

// EncodeSummary is like FromSummary, and also appends a chunk with the interval to dst.
func (c *Codec) EncodeSummary(dst []byte, s *model.Summary) (Interval, []byte, bool) {
	iv, ok := intervalOf(s)
	if !ok {
		return iv, dst, false
	}
	out := c.EncodeIntervals(dst, []Interval{iv})
	// An interval that cannot be decoded would stop every replica.
	_, err := c.decodeIntervals(make([]Interval, 0, 1), out[len(dst):], &c.series)
	return iv, out, err == nil
}

func intervalOf(s *model.Summary) (Interval, bool) {
	iv := Interval{T: s.T, V: s.V, N: make([]int32, 0, len(s.T)), Flags: Summed | Integers, ST: s.ST}
	count, largest := 0, 0.0
	for i, v := range s.V {
		n, excess := int(s.Dropped[i]), s.Excess[i]
		count += n + 1
		if n < 0 || count > maxImported+maxImportedPerKept*len(s.V) || i > 0 && s.T[i] <= s.T[i-1] || model.Unusual(v) || !(math.Abs(excess) < 1e300) {
			return iv, false
		}
		if !value.IsStaleNaN(v) {
			if largest = max(largest, math.Abs(v)); v != math.Trunc(v) || excess != math.Trunc(excess) {
				iv.Flags &^= Integers
			}
		}
		iv.N = append(iv.N, int32(n+1))
		iv.Excess[run{after: s.T[i]}.part()] += excess
	}
	if iv.Flags&Integers == 0 || max(largest*2*float64(count), math.Abs(iv.Excess[0]), math.Abs(iv.Excess[1])) >= 1<<53 {
		iv.Flags, iv.Excess = Summed, [2]float64{rounded(iv.Excess[0]), rounded(iv.Excess[1])}
	}
	if s.Gauge {
		iv.Flags |= Gauge
	}
	if len(iv.T) == 0 || len(iv.T) > MaxSamples || !iv.valid() || s.Before <= iv.T[0] || s.Before%IntervalLength != 0 {
		return iv, false
	}
	return iv, true
}

// Clone returns a copy that shares no memory.
func (iv Interval) Clone() Interval {
	iv.T, iv.V, iv.N = slices.Clone(iv.T), slices.Clone(iv.V), slices.Clone(iv.N)
	return iv
}

// restarting reports whether values that decrease as often as a gauge might be those of a counter in
// a crash loop. Without its resets, the rate of such a counter could be wrong by orders of magnitude.
func restarting(v []float64) bool {
	decreases, falls := 0, false
	for i := 1; i < len(v); i++ {
		if v[i] < 0 {
			return false
		}
		if v[i] < v[i-1] {
			decreases++
			falls = falls || v[i-1] >= 10 && v[i] <= v[i-1]/2
		}
	}
	return falls && decreases <= len(v)/3
}

// Series sets s to the rollup that has the samples of the interval, without copying them, and returns s.
func (iv *Interval) Series(s *Series) *Series {
	s.T, s.V, s.N, s.Buckets = iv.T, iv.V, iv.N, s.Buckets[:0]
	if len(iv.T) > 1 && iv.T[0] == iv.Start() {
		s.Buckets = append(s.Buckets, Bucket{End: 1, Flags: iv.Flags})
	}
	s.Buckets = append(s.Buckets, Bucket{End: int32(len(iv.T)), Flags: iv.Flags, Excess: iv.Excess})
	return s
}

// run is the place of n dropped samples between two real ones.
type run struct {
	after, before int64 // the timestamps of the real samples
	n             int
}

// runAfter returns the run that follows the sample at index i.
func (iv *Interval) runAfter(i int) run {
	if iv.N[i] == 1 {
		return run{}
	}
	return run{iv.T[i], iv.T[i+1], int(iv.N[i]) - 1}
}

// part returns the index of the Excess that includes the run.
func (r run) part() int {
	if r.after > Line(r.after+1, IntervalLength)-Recent {
		return 1
	}
	return 0
}

// latest returns the maximum timestamp of a dropped sample. Estimates must not be later, because
// they would then fall into other aligned windows than the samples that they replace.
func (r run) latest() int64 {
	return min(r.before-1, Line(r.after+1, IntervalLength)-[...]int64{Recent, Tail}[r.part()])
}

// appendTimes appends the timestamps of the estimates. Delete depends on them, so they are part of
// the log format too.
func (r run) appendTimes(dst []int64) []int64 {
	step, latest := float64(r.before-r.after)/float64(r.n+1), r.latest()
	for i := 1; i <= r.n; i++ {
		dst = append(dst, min(r.after+int64(math.Round(step*float64(i))), latest-int64(r.n-i)))
	}
	return dst
}

// Delete removes the samples whose timestamps are gone, and reports whether any sample remains. If an
// estimate is gone, or a real sample next to one, all estimates of the interval are removed, because
// they would still reflect the deleted values.
func (iv *Interval) Delete(gone func(t int64) bool) bool {
	var buf [256]int64
	for i := range iv.T {
		if r := iv.runAfter(i); r.n > 0 && (gone(r.after) || gone(r.before) || slices.ContainsFunc(r.appendTimes(buf[:0]), gone)) {
			for k := range iv.N {
				iv.N[k] = 1
			}
			iv.Flags, iv.Excess = 0, [2]float64{}
		}
	}
	k := 0
	for i, t := range iv.T {
		if !gone(t) {
			iv.T[k], iv.V[k], iv.N[k] = t, iv.V[i], iv.N[i]
			k++
		}
	}
	iv.T, iv.V, iv.N = iv.T[:k], iv.V[:k], iv.N[:k]
	return k > 0
}

// Covers reports whether the series has a real or dropped sample within one scrape interval of t.
func (iv *Interval) Covers(t int64) bool {
	first := slices.IndexFunc(iv.N, func(n int32) bool { return n > 1 })
	if first < 0 {
		return false
	}
	scrape := (iv.T[first+1] - iv.T[first]) / int64(iv.N[first])
	i, _ := slices.BinarySearch(iv.T, t)
	return i < len(iv.T) && iv.T[i]-t < scrape || i > 0 && (t-iv.T[i-1] < scrape || iv.N[i-1] > 1)
}

// AppendCanonical appends a representation that is equal for equal intervals, for hashing.
func (iv *Interval) AppendCanonical(dst []byte) []byte {
	dst = binary.AppendVarint(append(dst, byte(iv.Flags)), iv.ST)
	for _, v := range slices.Concat(iv.Excess[:], iv.V) {
		dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(v))
	}
	for i, t := range iv.T {
		dst = binary.AppendUvarint(binary.AppendVarint(dst, t), uint64(iv.N[i]))
	}
	return dst
}

// EncodeIntervals appends a chunk of intervals, which must be in time order and have 1 to MaxSamples
// samples in total. See FORMAT.md.
func (c *Codec) EncodeIntervals(dst []byte, intervals []Interval) []byte {
	s := &c.series
	s.Reset()
	starts := make([]byte, 0, binary.MaxVarintLen64)
	var prev int64
	for _, iv := range intervals {
		s.T = append(s.T, iv.T...)
		s.V = append(s.V, iv.V...)
		s.N = append(s.N, iv.N...)
		s.Buckets = append(s.Buckets, Bucket{End: int32(len(s.T)), Flags: iv.Flags, Excess: iv.Excess})
		starts, prev = binary.AppendVarint(starts, iv.ST-prev), iv.ST
	}
	for len(starts) > 0 && starts[len(starts)-1] == 0 {
		starts = starts[:len(starts)-1]
	}
	dst = append(binary.AppendUvarint(dst, uint64(len(starts))), starts...)
	return c.Encode(dst, s, IntervalLength)
}

// DecodeIntervals appends the intervals of a chunk to dst. They share no memory with b or c. The error
// is chunk.ErrCorrupt or chunk.ErrUnknownEncoding.
func (c *Codec) DecodeIntervals(dst []Interval, b []byte) ([]Interval, error) {
	return c.decodeIntervals(dst, b, &Series{})
}

// decodeIntervals appends intervals that use the memory of s.
func (c *Codec) decodeIntervals(dst []Interval, b []byte, s *Series) ([]Interval, error) {
	r := varint.Reader{B: b}
	starts := varint.Reader{B: r.Bytes()}
	if r.Bad {
		return dst, chunk.ErrCorrupt
	}
	grid, err := c.Decode(s, r.B, true)
	if err != nil {
		return dst, err
	}
	out, from, st, end := dst, int32(0), int64(0), int64(math.MinInt64)
	for _, b := range s.Buckets {
		if len(starts.B) > 0 {
			st += starts.Varint()
		}
		iv := Interval{T: s.T[from:b.End:b.End], V: s.V[from:b.End:b.End], N: s.N[from:b.End:b.End], Flags: b.Flags, Excess: b.Excess, ST: st}
		if !iv.valid() || iv.T[0] < end {
			return dst, chunk.ErrCorrupt
		}
		out, from, end = append(out, iv), b.End, iv.Start()+IntervalLength
	}
	if grid != IntervalLength || starts.Bad || len(starts.B) > 0 {
		return dst, chunk.ErrCorrupt
	}
	return out, nil
}

func (iv *Interval) valid() bool {
	last := len(iv.T) - 1
	if !Downsamplable(iv.T[0]) || iv.T[last] >= iv.Start()+IntervalLength || iv.N[last] != 1 {
		return false
	}
	for i := range last {
		if r := iv.runAfter(i); r.n > 0 && int64(r.n) > r.latest()-r.after {
			return false
		}
	}
	return true
}
