package rollup

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/wal/varint"
)

// version is the first byte of an encoded Series.
const version = 1

// maxGrid bounds the grid and the interval, so that the predictor can divide in 32 bits.
const maxGrid = 1 << 30

// MaxSamples is the maximum number of kept samples in an encoded Series.
const MaxSamples = chunk.MaxSamples

// The differences between kept values are stored in three columns, because their size depends on how
// many samples lie between the two values.
const (
	adjacent = iota // no samples
	short           // samples of the last five minutes of a bucket
	long            // earlier samples
	classes
)

// predictor predicts N from the timestamp of a sample, assuming regular scrapes and a bucket that
// keeps only the mandatory samples.
type predictor struct {
	grid, interval int64
	tail, recent   int64
	line           int64
}

func newPredictor(grid, interval int64) predictor {
	tail := max(Tail, 2*interval)
	return predictor{grid: grid, interval: interval, tail: tail, recent: max(Recent, tail)}
}

// next returns the predicted N of the sample at t, and the class of the following difference if
// samples were dropped.
func (p *predictor) next(t int64) (n int64, class int) {
	left := p.line - t
	if uint64(left) >= uint64(p.grid) {
		if p.line += p.grid; uint64(p.line-t) >= uint64(p.grid) {
			p.line = Line(t, p.grid)
		}
		left = p.line - t
	}
	switch {
	case left < p.tail:
		return 1, short
	case left < p.recent:
		return int64(uint32(left-p.tail)/uint32(p.interval)) + 1, short
	}
	return int64(uint32(left-p.recent)/uint32(p.interval)) + 1, long
}

// Codec encodes and decodes a Series. It holds reusable buffers, and the zero value is ready for use.
type Codec struct {
	enc    chunk.Encoder
	dec    chunk.Decoder
	scaled chunk.Scaled
	misses []int64 // N minus its prediction
	phases []int64 // the timestamp minus the ordinal times the interval
	deltas [classes][]int64
	ints   []int64
	floats []float64
	series Series // the intervals that are being encoded
}

// Encode appends the encoding of s, which must have 1 to MaxSamples samples and must have been built
// with this grid.
func (c *Codec) Encode(dst []byte, s *Series, grid int64) []byte {
	p := newPredictor(grid, c.interval(s))
	c.enc.Scale(&c.scaled, s.V)
	x := c.scaled.Ints
	c.misses, c.phases = c.misses[:0], c.phases[:0]
	for k := range c.deltas {
		c.deltas[k] = c.deltas[k][:0]
	}
	var scheduled int64
	for i, t := range s.T {
		n, class := p.next(t)
		c.misses, c.phases = append(c.misses, int64(s.N[i])-n), append(c.phases, t-scheduled)
		scheduled += int64(s.N[i]) * p.interval
		if s.N[i] == 1 {
			class = adjacent
		}
		if i+1 < len(x) {
			c.deltas[class] = append(c.deltas[class], x[i+1]-x[i])
		}
	}
	dst = append(dst, version, byte(c.scaled.Exponent))
	for _, u := range []int{int(grid), int(p.interval), len(s.Buckets), len(c.deltas[adjacent]), len(c.deltas[short]), len(c.deltas[long])} {
		dst = binary.AppendUvarint(dst, uint64(u))
	}
	dst = binary.AppendVarint(dst, x[0])
	for _, column := range [][]int64{c.misses, c.phases, c.deltas[adjacent], c.deltas[short], c.deltas[long], c.scaled.Corrections} {
		dst = c.enc.Ints(dst, column)
	}
	return c.encodeBuckets(dst, s.Buckets)
}

// interval estimates the scrape interval. Any result is correct, but a wrong one takes more space.
func (c *Codec) interval(s *Series) int64 {
	c.ints = c.ints[:0]
	for i := 0; i+1 < len(s.T) && len(c.ints) < 255; i++ {
		c.ints = append(c.ints, (s.T[i+1]-s.T[i])/int64(s.N[i]))
	}
	if len(c.ints) == 0 {
		return 1
	}
	slices.Sort(c.ints)
	median := c.ints[len(c.ints)/2]
	if whole := (median + 250) / 500 * 500; max(whole-median, median-whole) < whole/64 {
		median = whole
	}
	return min(max(median, 1), maxGrid)
}

func (c *Codec) encodeBuckets(dst []byte, buckets []Bucket) []byte {
	c.ints = c.ints[:0]
	start := int32(0)
	for _, b := range buckets {
		c.ints, start = append(c.ints, int64(b.End-start)), b.End
	}
	dst = c.enc.Ints(dst, c.ints)
	for i, b := range buckets {
		c.ints[i] = int64(b.Flags)
	}
	dst = c.enc.Ints(dst, c.ints)
	for part := range 2 {
		c.floats = c.floats[:0]
		for _, b := range buckets {
			c.floats = append(c.floats, b.Excess[part])
		}
		c.enc.Scale(&c.scaled, c.floats)
		dst = c.enc.Ints(append(dst, byte(c.scaled.Exponent)), c.scaled.Ints)
		dst = c.enc.Ints(dst, c.scaled.Corrections)
	}
	return dst
}

// Decode replaces s with the Series in b, and returns its grid. If buckets is false, s.Buckets is left
// empty, which is faster. The error is chunk.ErrCorrupt or chunk.ErrUnknownEncoding.
func (c *Codec) Decode(s *Series, b []byte, buckets bool) (grid int64, err error) {
	s.Reset()
	r := columns{Reader: varint.Reader{B: b}, dec: &c.dec}
	if r.Byte() != version && !r.Bad {
		return 0, chunk.ErrUnknownEncoding
	}
	c.scaled.Exponent = int(int8(r.Byte()))
	grid, interval, nBuckets := r.upTo(maxGrid), r.upTo(maxGrid), r.upTo(MaxSamples)
	counts := [classes]int64{r.upTo(MaxSamples), r.upTo(MaxSamples), r.upTo(MaxSamples)}
	n, first := 1+counts[adjacent]+counts[short]+counts[long], r.Varint()
	if r.Bad || grid <= Recent || interval == 0 || n > MaxSamples || nBuckets == 0 {
		return 0, chunk.ErrCorrupt
	}
	c.misses, s.T = r.ints(c.misses, n), r.ints(s.T, n)
	for k, count := range counts {
		c.deltas[k] = r.ints(c.deltas[k], count)
	}
	c.scaled.Corrections = r.ints(c.scaled.Corrections, n)
	if !r.Bad && !(c.restore(s, newPredictor(grid, interval), first) && c.scaled.Floats(s.V)) {
		r.Fail()
	}
	if buckets && !r.Bad {
		c.decodeBuckets(s, &r, nBuckets)
	}
	if r.Bad {
		s.Reset()
		return 0, chunk.ErrCorrupt
	}
	return grid, nil
}

// restore computes s.T from the phases in it, s.N and the scaled values. It reports whether they
// are consistent.
func (c *Codec) restore(s *Series, p predictor, x int64) bool {
	ts := s.T
	s.V, s.N, c.scaled.Ints = resize(s.V, len(ts)), resize(s.N, len(ts)), resize(c.scaled.Ints, len(ts))
	ns, xs, misses := s.N[:len(ts)], c.scaled.Ints[:len(ts)], c.misses[:len(ts)]
	var scheduled, prev int64
	var used [classes]int
	for i := range ts {
		t := ts[i] + scheduled
		n, class := p.next(t)
		if n += misses[i]; n == 1 {
			class = adjacent
		}
		if n < 1 || n > math.MaxInt32 || t <= prev && i > 0 {
			return false
		}
		ts[i], ns[i], xs[i], prev = t, int32(n), x, t
		scheduled += n * p.interval
		deltas, k := c.deltas[class], used[class]
		if k >= len(deltas) {
			return i == len(ts)-1 && n == 1
		}
		x += deltas[k]
		used[class]++
	}
	return false
}

func (c *Codec) decodeBuckets(s *Series, r *columns, n int64) {
	s.Buckets = resize(s.Buckets, int(n))
	end := int64(0)
	c.ints = r.ints(c.ints, n)
	for i, size := range c.ints {
		if end += size; size < 1 || size > MaxSamples {
			r.Fail()
		}
		s.Buckets[i].End = int32(end)
	}
	c.ints = r.ints(c.ints, n)
	for i, flags := range c.ints {
		if flags&^int64(allFlags) != 0 {
			r.Fail()
		}
		s.Buckets[i].Flags = Flags(flags)
	}
	c.floats = resize(c.floats, int(n))
	for part := range 2 {
		c.scaled.Exponent = int(int8(r.Byte()))
		c.scaled.Ints = r.ints(c.scaled.Ints, n)
		c.scaled.Corrections = r.ints(c.scaled.Corrections, n)
		if !c.scaled.Floats(c.floats) {
			r.Fail()
		}
		for i, v := range c.floats {
			s.Buckets[i].Excess[part] = v
		}
	}
	if end != int64(len(s.T)) || len(r.B) > 0 {
		r.Fail()
	}
}

// columns reads the parts of an encoded Series. The first error sets Bad.
type columns struct {
	varint.Reader
	dec *chunk.Decoder
}

func (r *columns) upTo(limit uint64) int64 {
	u := r.Uvarint()
	if u > limit {
		r.Fail()
		return 0
	}
	return int64(u)
}

// ints reads a column of n integers into buf.
func (r *columns) ints(buf []int64, n int64) []int64 {
	buf = resize(buf, int(n))
	var err error
	if r.B, err = r.dec.Ints(r.B, buf); err != nil {
		r.Fail()
	}
	return buf
}

// resize returns a slice of length n with undefined contents.
func resize[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }
